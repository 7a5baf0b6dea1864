package history

import (
	"context"

	"github.com/requorum/requorum/internal/dbfile"
)

// This file makes copies of open databases, and finds the evidence in their contents. A disk is such a database once
// its raft log is applied.

// Contents are one state of a checked database.
type Contents struct {
	dbfile.State
	Whole  dbfile.Report // describes the file
	Member string        // whose database it is, or ""
	Term   uint64        // of the end of that member's raft log, or 0

	// IsKept reports whether a key with a lease can show a fork. If it is nil, none can.
	IsKept func(key string) bool
}

// CopyOfContents returns a database as a copy. It has no identity, because a restore by hand continues a history under
// other ids. For a comparison with a backup, its check needs that backup in [dbfile.CheckOptions.Follows].
func CopyOfContents(c Contents) Copy {
	return Copy{MinRevision: c.Revision, MaxRevision: c.Revision, contents: &c, compare: c.findEvidence}
}

// CopyOfStored returns the backup of a source, with its captured changes up to a revision.
func CopyOfStored(s *Source, upTo int64) Copy {
	c := CopyOfBackup(*s.Manifest, max(s.Manifest.Revision, min(s.Last, upTo)))
	c.stored = s
	return c
}

// contentsAt returns a state of a source that [Finder.Open] has opened.
func (s *Source) contentsAt(revision int64) Contents {
	return Contents{State: dbfile.State{File: s.opened.File, Revision: revision}, Whole: s.Report(), Member: s.ID}
}

// Fork returns what the contents have shown.
func (r Relation) Fork() Fork {
	switch {
	case r.Kind == Forked:
		return ProvenFork
	case r.Evidence == unprovenData, r.Evidence == unreadableData:
		return PossibleFork
	}
	return NoFork
}

// NeedsDatabase reports whether the database of a backup can decide what its manifest has left open.
func (r Relation) NeedsDatabase() bool {
	return r.Evidence == unprovenData || r.Evidence == changedUsers
}

func (c Contents) findEvidence(ctx context.Context, earlier Copy) Evidence {
	switch {
	case earlier.contents != nil:
		return c.compareDatabase(ctx, *earlier.contents)
	case earlier.manifest != nil:
		return c.compareBackup(ctx, earlier)
	}
	return NoDifference
}

// compareBackup compares the database with a manifest and captured changes. It does not fetch the backup.
func (c Contents) compareBackup(ctx context.Context, backup Copy) Evidence {
	m, stored := *backup.manifest, backup.stored
	byHash := c.Whole.CompareHistory(m)
	hasMissedLeader := c.Term > 0 && c.Term < m.RaftTerm && c.Whole.HasEarlierAccess(m)

	switch {
	case byHash == dbfile.Contradicts, c.Whole.MissedAuthEnable(m), hasMissedLeader,
		stored != nil && stored.isContradicted(ctx, c.File, c.Whole):
		return OtherData
	case stored != nil && stored.Last > c.Revision: // the captured changes go further, whatever else it lacks
		return NoDifference
	case c.Whole.LacksUsers(m, c.Member):
		return OtherData
	case byHash == dbfile.Unknown, m.AuthRevision > max(1, c.Whole.AuthRevision):
		return unprovenData
	case m.AuthHash != c.Whole.AuthHash:
		return changedUsers
	}
	return NoDifference
}

// compareDatabase compares the rows, users and roles of two databases.
func (c Contents) compareDatabase(ctx context.Context, earlier Contents) Evidence {
	if earlier.Revision < earlier.Whole.CompactRevision {
		return unprovenData
	}
	isKept := func(key string) bool { return c.IsKept != nil && c.IsKept(key) }
	switch fork, err := FindFork(ctx, earlier.State, c.State, c.Whole.CompactRevision, isKept); {
	case err != nil:
		return unreadableData
	case fork == ProvenFork:
		return OtherData
	case fork == PossibleFork:
		return unprovenData
	}
	return NoDifference
}
