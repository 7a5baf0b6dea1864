package decide

import (
	"bytes"
	"context"
	"slices"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

// A budget limits how many captured changes between backups are read, because a restore waits for that.
type budget struct{ revisions, objects, bytes int64 }

// chooseChanges returns for each backup up to which revision its captured changes are read, or 0. Those after the
// newest backup are all read. Earlier ones show what etcd has compacted: many are read where two backups differ by a
// mass deletion, and otherwise a few. The search begins after a revision, in the changes of the backup with the index
// start.
func (h *Deletions) chooseChanges(ctx context.Context, start int, after int64) (until []int64) {
	newest := len(h.backups) - 1
	until = make([]int64, len(h.backups))
	if len(h.finder.Captured(ctx, h.backups[newest].Last).Streams) == 0 {
		return until
	}
	until[newest] = archive.NewestRevision
	few, many := budget{5_000, 200, 4 << 20}, budget{2_000_000, 5_000, 256 << 20}
	budgets, first := make([]*budget, newest), h.backups[newest].Last
	for i := newest - 1; i >= start; i-- {
		from, to, b := h.countOf(h.backups[i]), h.countOf(h.backups[i+1]), &few
		if history.LossOfKeys(from.Keys, to.Keys).IsMass() && from.Revision >= h.detector.acknowledged {
			b = &many
		}
		if b.revisions -= to.Revision - max(from.Revision, after); b.revisions >= 0 {
			budgets[i], first = b, from.Revision
		}
	}
	listed := h.finder.Captured(ctx, first)
	for i, b := range slices.Backward(budgets) {
		if next := h.backups[i+1].Last; b != nil && b.pays(listed, h.backups[i].Backup, after, next) {
			until[i] = next
		}
	}
	return until
}

// pays subtracts the objects of a backup between two revisions, and reports whether the budget was enough.
func (b *budget) pays(listed archive.Listing, backup catalog.Snapshot, after, until int64) bool {
	reached := max(backup.Revision, after)
	for _, s := range listed.After(backup) {
		for _, o := range s.Objects {
			if reached < min(o.Last, until) && o.First <= until {
				b.objects, b.bytes, reached = b.objects-1, b.bytes-o.Size, o.Last
			}
		}
	}
	return b.objects >= 0 && b.bytes >= 0
}

// isFetched reports whether a source has the changes of a backup up to a revision.
func (h *Deletions) isFetched(ctx context.Context, b *history.Source, until int64, fetched *history.Source) bool {
	return fetched != nil && fetched.ID == b.ID && fetched.Last == min(until, h.reach(ctx, b))
}

// addChanges continues the history from a backup with its captured changes, at most up to a revision.
func (h *Deletions) addChanges(ctx context.Context, b *history.Source, until int64,
	fetched *history.Source) (err error) {
	listed := h.finder.Captured(ctx, b.Last)
	if streams := listed.After(b.Backup); len(streams) > 0 && !listed.Archive.CanDecrypt(streams[0]) {
		until = b.Last + 1 // one object is enough for the error
	}

	var chain *archive.Chain
	if h.isFetched(ctx, b, until, fetched) {
		chain = fetched.Chain
	} else {
		chain, err = h.finder.ChangesAfter(ctx, b, until)
	}
	defer func() { h.isPartial = h.isPartial || h.stored.Revision < min(until, h.reach(ctx, b)) }()
	if chain == nil || chain.HasUnsigned() || err != nil {
		return err
	}
	var facts catalog.Facts
	if b.Manifest.LeasedKeys > 0 {
		if facts, err = h.repo.Facts(ctx, b.Backup, *b.Manifest); err != nil {
			return err
		}
	}
	return h.addChain(ctx, chain, newLeasedKeys(facts))
}

// addChain continues the history with captured changes. leased are the keys that had a lease before them.
func (h *Deletions) addChain(ctx context.Context, chain *archive.Chain, leased leasedKeys) error {
	var received archive.Receipt // of the revision that the tally has not reported yet
	tally := dbfile.NewTally(h.detector.keys, leased.take, func(c dbfile.Count) {
		h.detector.add(step{Count: c, from: c.Revision - 1, after: h.stored.Time, by: received.Time})
	})
	_, err := chain.Rows(ctx, "", func(r archive.Row) error {
		if r.Revision != received.Revision {
			tally.Flush()
			received, h.stored.Revision = r.Receipt, r.Revision-1
			if !r.Late {
				h.stored.Time = r.Time
			}
		}
		return tally.Add(r.Revision, r.Data, r.Deleted)
	})
	if err == nil {
		tally.Flush()
		for key := range tally.Leased() {
			leased.named[key] = true
		}
		h.stored.Revision, h.chain, h.leased = chain.Last, chain, leased
	}
	h.detector.revision = h.stored.Revision
	return err
}

// reach returns the last captured revision that continues a backup.
func (h *Deletions) reach(ctx context.Context, b *history.Source) int64 {
	return h.finder.Captured(ctx, b.Last).Reach(b.Backup).Revision
}

// leasedKeys are those of a backup. The row of a deletion does not show whether its key had a lease.
type leasedKeys struct {
	named   map[string]bool
	unnamed []leasedGroup
}

// A leasedGroup is the rest of a large group, of which the facts name only the first keys.
type leasedGroup struct {
	Prefix []byte `json:"prefix"`
	After  []byte `json:"after"` // the last named key; empty without any
	Count  int    `json:"count"`
}

func newLeasedKeys(facts catalog.Facts) leasedKeys {
	l := leasedKeys{named: map[string]bool{}}
	for _, group := range facts.Leased {
		last := ""
		for _, owner := range group.Owners {
			l.named[owner.Key], last = true, owner.Key
		}
		if group.Truncated > 0 {
			l.unnamed = append(l.unnamed, leasedGroup{[]byte(group.Prefix), []byte(last), group.Truncated})
		}
	}
	return l
}

// take reports whether a key is among the leased ones, and removes it.
func (l leasedKeys) take(key []byte) bool {
	name := string(key)
	if l.named[name] {
		delete(l.named, name)
		return true
	}
	for i := range l.unnamed {
		group := &l.unnamed[i]
		if group.Count > 0 && bytes.Compare(key, group.After) > 0 && bytes.HasPrefix(key, group.Prefix) {
			group.Count--
			return true
		}
	}
	return false
}
