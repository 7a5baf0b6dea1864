package history

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/catalog"
)

// This file builds the database of a member again whose own is damaged: from its raft log alone, or from a backup and
// the log after it.
//
// Ids, terms and indexes do not show that a backup and a log belong together, because a cluster that is created again
// with the same flags repeats them. The proof is that the readable rows of the damaged file appear again. A file
// from elsewhere proves nothing about the log. Then the log itself must have written the backup.

const (
	maxManifests = 50
	maxBackups   = 3 // that are fetched
)

var (
	// ErrSalvageUnproven means that nothing contradicts a result, and too little confirms it.
	ErrSalvageUnproven = errors.New("too few rows of the damaged file confirm the result")
	errContradicted    = errors.New("the damaged file has another history")
)

// A DamagedMember is what is left of one member, and where a backup of it may be.
type DamagedMember struct {
	Damaged   io.ReaderAt
	Log       dbfile.LongLog
	ClusterID string
	Backups   *Finder
	// AcceptUnproven turns [ErrSalvageUnproven] into a doubt.
	AcceptUnproven bool
	// IsMissing means that the member has no database file, so that Damaged is empty. Then a log that reaches back to
	// the first write needs no proof, because the member's own etcd would start from it alone.
	IsMissing bool
	// IsForeign means that Damaged does not belong to the log. See [dbfile.IsForeign].
	IsForeign bool
}

// A Salvaged describes a database that was built again.
type Salvaged struct {
	Note  string // what it was built from
	Doubt string // why it may differ from the original, or ""
}

// Rebuild writes the database to path, in a directory that has nothing else. The error names all that was tried.
func (m DamagedMember) Rebuild(ctx context.Context, path string) (Salvaged, error) {
	var failed failures
	err := m.Log.Continues(0)
	if errors.Is(err, dbfile.ErrLogGap) {
		failed = append(failed, errors.New("the log does not reach back to the first write"))
	} else if result, err := m.fromNothing(ctx, path); err != nil {
		failed = append(failed, fmt.Errorf("with the log alone, %w", err))
	} else {
		return result, nil
	}
	backups, err := m.findBackups(ctx)
	for _, backup := range backups {
		result, err := m.fromBackup(ctx, path, backup)
		if err == nil {
			return result, nil
		}
		failed = append(failed, fmt.Errorf("with backup %s, %w", backup.ID, err))
	}
	if err != nil {
		failed = append(failed, fmt.Errorf("not every backup could be tried: %w", err))
	} else if len(backups) == 0 {
		failed = append(failed, errors.New("no backup is from the time that the log covers"))
	}
	return Salvaged{}, failed
}

// findBackups returns the newest backups and imports that the log may continue. They are valid also with an error.
func (m DamagedMember) findBackups(ctx context.Context) (found []Point, unread error) {
	snaps := slices.DeleteFunc(slices.Clone(m.Backups.Snaps), catalog.Snapshot.Failed)
	slices.SortStableFunc(snaps, func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	unread = m.Backups.Unlisted()
	for _, s := range snaps[:min(len(snaps), maxManifests)] {
		p, err := m.Backups.Resolve(ctx, Request{At: s.ID, Installs: true}) // it checks the signature
		switch {
		case err != nil:
			unread = err
		case p.Chain != nil, p.Partial():
		case p.Manifest.ClusterID != "" && p.Manifest.ClusterID != m.ClusterID:
		case p.Manifest.RaftIndex == 0, m.Log.Continues(p.Manifest.RaftIndex) == nil:
			found = append(found, p)
		}
		if len(found) == maxBackups {
			break
		}
	}
	return found, unread
}

func (m DamagedMember) fromNothing(ctx context.Context, path string) (Salvaged, error) {
	if err := errors.Join(os.WriteFile(path, nil, 0o600), dbfile.NewBlank(path)); err != nil {
		return Salvaged{}, err
	}
	return m.applyLog(ctx, path, 0, "", true)
}

func (m DamagedMember) fromBackup(ctx context.Context, path string, backup Point) (Salvaged, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return Salvaged{}, err
	}
	db, err := Open(ctx, backup, file, OpenOptions{Progress: progress.Discard{}})
	if err := errors.Join(err, file.Close()); err != nil {
		return Salvaged{}, err
	}

	// Each restore makes a cluster id that no other cluster repeats.
	at := db.Whole.ConsistentIndex
	isOfLog := slices.ContainsFunc(m.Backups.Lines, func(l catalog.Line) bool {
		return l.Line == backup.Line && l.Run != "" && l.ClusterID == m.ClusterID
	})
	if m.IsForeign && !isOfLog {
		if isOfLog, err = m.Log.HasWritten(path, at); err != nil {
			return Salvaged{}, err
		}
	}
	return m.applyLog(ctx, path, at, backup.ID, isOfLog)
}

// applyLog continues the database at path from a raft index, and proves the result. backupID is "" for a
// blank database. isOfLog means that the database is known to belong to the log, which only a foreign file needs.
func (m DamagedMember) applyLog(ctx context.Context, path string, at uint64, backupID string, isOfLog bool) (Salvaged,
	error) {
	before, err := dbfile.CompareRemains(ctx, m.Damaged, path)
	if err != nil {
		return Salvaged{}, err
	}
	if before.Different > 0 && !m.IsForeign {
		return Salvaged{}, errContradicted
	}
	recovery, err := m.Log.Apply(ctx, path, at)
	if err != nil {
		return Salvaged{}, err
	}
	after, err := dbfile.CompareRemains(ctx, m.Damaged, path)
	if err != nil {
		return Salvaged{}, err
	}
	result := Salvaged{Note: m.describeOrigin(backupID, recovery.Log), Doubt: recovery.Doubt()}
	switch {
	case m.IsMissing && backupID == "":
	case !m.IsForeign:
		err = judge(before, after)
	case !isOfLog, after.Different+after.Later > after.Bumps: // the file may be the only copy of the data that is meant
		err = ErrSalvageUnproven
	}
	if errors.Is(err, ErrSalvageUnproven) && m.AcceptUnproven {
		result.Note += ", but " + err.Error()
		result.Doubt, err = JoinNotes(result.Doubt, "the rebuilt database is not proven"), nil
	}
	return result, err
}

// describeOrigin returns [Salvaged].Note.
func (m DamagedMember) describeOrigin(backupID string, log dbfile.Log) string {
	found, origin := "damaged", "its complete raft log"
	if m.IsMissing {
		found = "missing"
	} else if m.IsForeign {
		found = "a copy from elsewhere"
	}
	switch {
	case backupID != "":
		origin = "backup " + backupID + " and its raft log"
	case log.Damage != "":
		origin = "the readable part of its raft log"
	}
	return "its database is " + found + ", and was rebuilt from " + origin
}

// judge returns nil if the damaged file confirms both the backup and the result of the log.
func judge(backup, result dbfile.Agreement) error {
	keepsRowsOfBackup := result.First <= backup.Last
	switch {
	case result.Different > 0, result.Later > 0:
		return errContradicted
	case result.Same == 0, keepsRowsOfBackup && backup.Same == 0:
		return ErrSalvageUnproven
	case max(backup.NewestSame, result.NewestSame) < backup.Last: // two histories can begin alike
		return ErrSalvageUnproven
	}
	return nil
}

// failures are the reasons of all attempts. They match only [ErrSalvageUnproven], because a refused or damaged backup
// is not the cause of the outage.
type failures []error

// Error names [ErrSalvageUnproven] once, because it is a fact about the damaged file and not about an attempt.
func (f failures) Error() string {
	reasons := slices.DeleteFunc(slices.Clone(f), func(err error) bool { return errors.Is(err, ErrSalvageUnproven) })
	if len(reasons) < len(f) {
		reasons = slices.Insert(reasons, 0, ErrSalvageUnproven)
	}
	return strings.ReplaceAll(errors.Join(reasons...).Error(), "\n", "; ")
}

func (f failures) Is(target error) bool {
	return target == ErrSalvageUnproven && errors.Is(errors.Join(f...), target)
}
