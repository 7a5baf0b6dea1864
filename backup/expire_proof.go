package backup

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// A copyCheck is a check of one copy: of its manifest or, if whole is true, of all its stored bytes.
type copyCheck struct {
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
	staying := map[string][]catalog.Snapshot{} // by store
	for _, v := range r.out.Verdicts {
		if counts(v) {
			staying[v.Store] = append(staying[v.Store], v.Snapshot)
		}
	}
	var group errgroup.Group
	group.SetLimit(marksAtOnce)
	unreadable, unknown := make([]bool, len(r.out.Verdicts)), make([]bool, len(r.out.Verdicts))
	for i, v := range r.out.Verdicts {
		s := v.Snapshot
		if !counts(v) {
			continue
		}
		newest, _ := catalog.NewestOfLine(staying[v.Store], s.Line)
		next := copyCheck{v.Store, s.Prefix, newest.Prefix == s.Prefix}
		if r.checked[next] {
			continue
		}
		r.checked[next] = true
		group.Go(func() error {
			m, err := r.Manifest(ctx, s)
			isCut := err == nil && s.IsCut(m)
			if err == nil && next.whole {
				err = r.Repository.Stored(ctx, s, m, nil)
				unknown[i] = err != nil && !errors.Is(err, ErrVerify)
			}
			unreadable[i] = isCut || errors.Is(err, ErrVerify)
			return nil
		})
	}
	_ = group.Wait() // what cannot be asked is unknown
	for i, v := range r.out.Verdicts {
		if unknown[i] {
			r.unproven = append(r.unproven, v.Store)
		}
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

// findUnmarkable returns a finding for each store that is about to lose a backup, although neither a reading nor a mark
// of verify can show damage of those that stay. To see whether a store is full, it marks that backup.
func (r *expireRun) findUnmarkable(ctx context.Context) (findings []string) {
	for _, store := range r.Repository.Stores() {
		i := slices.IndexFunc(r.out.Verdicts, func(v Verdict) bool {
			v.schedule(r.Marks, r.now, r.DeleteAfter)
			return v.Store == store && !v.Keep && v.DeleteAt.IsZero()
		})
		if i < 0 || !slices.Contains(r.unproven, store) {
			continue
		}
		mark := catalog.BackupMark{Kind: catalog.MarkExpire, Backup: r.out.Verdicts[i].Snapshot.ID, Time: r.now}
		if errors.Is(r.Repository.PutMark(ctx, mark, "No rule keeps this backup.", store), storage.ErrFull) {
			findings = append(findings, "store "+store+" is full, so damage cannot be marked, and the backups that stay "+
				"cannot be read: continue only if "+message.Mention(ctx, "verify", r.Repository.Cluster())+" passes")
		}
	}
	return findings
}
