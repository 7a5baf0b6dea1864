package history

import (
	"context"
	"iter"
	"maps"
	"os"

	"github.com/requorum/requorum/internal/dbfile"
)

// A Fork is what two states show about whether they are of different histories.
type Fork int

// The results of [FindFork].
const (
	NoFork       Fork = iota
	PossibleFork      // the later state shows no trace of the last writes of the earlier one; they may have been deleted
	ProvenFork
)

// FindFork tests whether a state continues an earlier one. compacted is the compacted revision of the later file.
func FindFork(ctx context.Context, earlier, later dbfile.State, compacted int64, isKept func(string) bool) (Fork,
	error) {
	access, err := findForkOfAccess(earlier.File, later.File)
	if err != nil {
		return NoFork, err
	}
	if earlier.Revision < compacted {
		keys, err := findForkByRows(ctx, earlier, later, isKept)
		return max(access, keys), err
	}
	later.Revision = earlier.Revision
	for d, err := range rewrittenKeys(ctx, earlier, later, dbfile.KeyRange{}) {
		was, is, same := isEvidence(d.Before, isKept), isEvidence(d.After, isKept), false
		if was && is && d.Before.Lease == d.After.Lease {
			same, err = SameValue(*d.Before, *d.After)
		}
		if err != nil {
			return access, err
		}
		if (was || is) && !same {
			return ProvenFork, nil
		}
	}
	return access, nil
}

// isEvidence reports whether a key exists, and can show a fork. Of leased keys, only those that keep their leases can,
// because the others expire by themselves, and each restore rewrites them.
func isEvidence(k *Key, isKept func(string) bool) bool {
	return k != nil && (k.Lease == 0 || isKept(k.Key)) && !isNoise(k)
}

// findForkOfAccess compares users and roles, which have no history, but a revision of their own.
func findForkOfAccess(earlier, later *os.File) (Fork, error) {
	was, err := dbfile.ReadAccess(earlier)
	if err != nil {
		return NoFork, err
	}
	is, err := dbfile.ReadAccess(later)
	switch {
	case err != nil || maps.Equal(was.Users, is.Users) && maps.Equal(was.Roles, is.Roles):
		return NoFork, err
	case was.Revision >= is.Revision:
		return ProvenFork, nil
	case lacksName(is.Users, was.Users) || lacksName(is.Roles, was.Roles):
		return PossibleFork, nil
	}
	return NoFork, nil
}

// lacksName reports whether rows lacks a name that others has.
func lacksName(rows, others map[string]string) bool {
	for name := range others {
		if _, ok := rows[name]; !ok {
			return true
		}
	}
	return false
}

// findForkByRows needs no history. In one history, whatever the later state still has from the time of the earlier one
// is in the earlier one too, and the newest row that both have confirms all writes before it.
func findForkByRows(ctx context.Context, earlier, later dbfile.State, isKept func(string) bool) (Fork, error) {
	var confirmed, written, missing int64 // the newest revisions of the earlier state's rows of each kind
	for d, err := range keyPairs(readState(ctx, earlier), readState(ctx, later)) {
		was, is, same := d.Before, d.After, false
		existed := was != nil && is != nil && was.CreateRevision == is.CreateRevision
		if existed && was.ModRevision == is.ModRevision {
			same, err = SameValue(*was, *is)
		}
		switch {
		case err != nil:
			return NoFork, err
		case same:
			confirmed = max(confirmed, was.ModRevision)
		case is != nil && (is.ModRevision <= earlier.Revision || !existed && is.CreateRevision <= earlier.Revision),
			existed && is.Version.Version <= was.Version.Version:
			return ProvenFork, nil
		case !isEvidence(was, isKept):
		case existed:
			written = max(written, was.ModRevision)
		default:
			missing = max(missing, was.ModRevision)
		}
	}
	if missing > confirmed || written > 0 && confirmed == 0 {
		return PossibleFork, nil
	}
	return NoFork, nil
}

func readState(ctx context.Context, s dbfile.State) iter.Seq2[Key, error] {
	return keysInFile(dbfile.ReadState(ctx, s.File, s.Revision, dbfile.HistoryOptions{}), s.File)
}
