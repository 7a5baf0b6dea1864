package backup

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/storage/catalog"
)

// This file proves the backups that stay, before an expiry gives others up.

// verifiedFor is how long a verification replaces the reading of a database, if deletions have a grace period.
const verifiedFor = 24 * time.Hour

// A reading is a check of one copy: of its manifest or, if whole is true, of all its stored bytes.
type reading struct {
	store, prefix string
	whole         bool
}

// findUnreadable checks the backups that stay in a line that loses others: the manifest of each, and the stored bytes
// of the newest in each store. It reports whether it has found one that is damaged.
func (r *expireRun) findUnreadable(ctx context.Context) (found bool) {
	shrinks := r.shrinkingLines()
	counts := func(v Verdict) bool {
		return v.Keep && shrinks[v.Snapshot.Line] && !v.Snapshot.Failed() && !r.unreadable[v.Snapshot.Prefix]
	}
	newest := map[[2]string]catalog.Snapshot{} // by store and line
	for _, v := range r.out.Verdicts {
		if at := [2]string{v.Store, v.Snapshot.Line}; counts(v) && v.Snapshot.Time.After(newest[at].Time) {
			newest[at] = v.Snapshot
		}
	}
	var group errgroup.Group
	group.SetLimit(marksAtOnce)
	unreadable := make([]bool, len(r.out.Verdicts))
	for i, v := range r.out.Verdicts {
		s := v.Snapshot
		isVerified := r.DeleteAfter > 0 && r.now.Sub(s.VerifiedAt) < verifiedFor
		next := reading{v.Store, s.Prefix, newest[[2]string{v.Store, s.Line}].Prefix == s.Prefix && !isVerified}
		if !counts(v) || r.read[next] {
			continue
		}
		r.read[next] = true
		group.Go(func() error {
			m, err := r.Repository.Manifest(ctx, s)
			isCut := err == nil && s.IsCut(m)
			if err == nil && next.whole {
				err = r.Repository.Stored(ctx, s, m, nil)
			}
			unreadable[i] = isCut || errors.Is(err, ErrVerify)
			return nil
		})
	}
	_ = group.Wait() // what cannot be asked is unknown
	for i, v := range r.out.Verdicts {
		if unreadable[i] {
			r.unreadable[v.Snapshot.Prefix], found = true, true
		}
	}
	return found
}

// shrinkingLines returns the lines that lose backups and, if there are any, the current line, which replaces them.
func (r *expireRun) shrinkingLines() map[string]bool {
	shrinks := map[string]bool{}
	for _, v := range r.out.Verdicts {
		if !v.Keep {
			shrinks[v.Snapshot.Line], shrinks[r.current] = true, true
		}
	}
	return shrinks
}
