package history

import (
	"fmt"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
)

// A Backup is a stored backup with the captured changes that continue it.
type Backup struct {
	ID, Line   string
	Time       time.Time
	Revision   int64
	Captured   int64     // the number of revisions after it
	CapturedAt time.Time // of the last one

	// These are from the manifest, and zero if that was not read.
	ClusterID                string
	RaftTerm, RaftIndex      uint64
	AuthHash                 string
	Keys, LeasedKeys, Leases int64
	TransientKeys            *int64 // nil if the manifest lacks this number
	Voters                   int

	Unsigned bool // it needs a valid signature, and has none
	Foreign  bool // it is of another cluster
}

// BackupOf returns what a manifest shows of its backup.
func BackupOf(m catalog.Manifest) Backup {
	return Backup{
		ID: m.ID, Line: m.Line, Time: m.Time, Revision: m.Revision,
		ClusterID: m.ClusterID, RaftTerm: m.RaftTerm, RaftIndex: m.RaftIndex, AuthHash: m.AuthHash,
		Keys: m.Keys, LeasedKeys: m.LeasedKeys, Leases: int64(m.Leases), TransientKeys: m.TransientKeys,
	}
}

// Reach returns the last revision that can be restored from the backup.
func (b Backup) Reach() int64 { return b.Revision + b.Captured }

// Ref returns the value of --at for that revision.
func (b Backup) Ref() string {
	if b.Captured > 0 {
		return archive.RefAt(b.ID, b.Reach())
	}
	return b.ID
}

// Alone returns the backup without its captured changes.
func (b Backup) Alone() Backup {
	b.Captured = 0
	return b
}

// IsBlank reports whether nothing was ever written to the cluster of the backup. Every other copy contains it.
func (b Backup) IsBlank() bool { return b.Reach() <= 1 }

// LastingKeys returns the number of keys that are not known to come and go.
func (b Backup) LastingKeys() int64 {
	if b.TransientKeys == nil {
		return b.Keys - b.LeasedKeys
	}
	return b.Keys - b.LeasedKeys - *b.TransientKeys
}

// LosesMostKeys reports whether a later state has less than half of the backup's lasting keys, so that a mistake is
// likely. The loss of a single key is ordinary work, as long as any other key remains.
func (b Backup) LosesMostKeys(later Backup) bool {
	loss := b.LossUntil(later)
	return loss.IsMost() && (loss.Lost > 1 || later.Keys == 0)
}

// LossUntil returns how many of the backup's keys a later state lacks. Leased and transient keys come and go, and do
// not count if their number is known for both.
func (b Backup) LossUntil(later Backup) KeyLoss {
	if b.Leases > 0 && b.LeasedKeys == 0 {
		later.LeasedKeys = 0
	}
	if b.TransientKeys == nil || later.TransientKeys == nil {
		b.TransientKeys, later.TransientKeys = nil, nil
	}
	return LossOfKeys(b.LastingKeys(), later.LastingKeys())
}

// Outnumbers reports whether the members of a later backup would be no quorum in the cluster of this one.
func (b Backup) Outnumbers(later Backup) bool {
	return later.Voters > 0 && later.Voters < Majority(b.Voters)
}

func (b Backup) String() string { return fmt.Sprintf("%s of %s", b.ID, Stamp(b.Time)) }

// Stamp returns a time as the messages about copies have it.
func Stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
