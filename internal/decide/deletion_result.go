package decide

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
)

// This file lets a search continue an earlier one, so that each captured change is judged once.

const searchFormat = 1

// A searchResult states that the revisions in its name have no mass deletion, and has all that a detector needs to
// continue after them. A mass deletion is never stored, so each command that reports one has read its changes.
// docs/reference/format.md defines the JSON.
type searchResult struct {
	Format       int       `json:"format"`
	Backup       string    `json:"backup"` // the last one before Revision
	Revision     int64     `json:"revision"`
	Time         time.Time `json:"time"`
	Keys         int64     `json:"keys"`
	OnlyLasting  bool      `json:"only_lasting"`
	Acknowledged int64     `json:"acknowledged"`

	Peaks        []storedPeak  `json:"peaks"`
	Leased       [][]byte      `json:"leased"`
	LeasedGroups []leasedGroup `json:"leased_groups"`
}

type storedPeak struct {
	Revision int64     `json:"revision"`
	Keys     int64     `json:"keys"`
	Prefix   []byte    `json:"prefix"`
	Until    time.Time `json:"until"`
}

// A resumption is a stored result with the changes that follow it.
type resumption struct {
	searchResult
	first  int64 // the first revision that was searched
	base   int   // the index of its backup
	stream *archive.Stream
}

// findResult returns the newest stored result that this search can continue, or nil. The stores must still have the
// changes from its backup on, as one history. fetched is as for [FindDeletions].
func (h *Deletions) findResult(ctx context.Context, listed archive.Listing, fetched *history.Source) *resumption {
	for i, b := range slices.Backward(h.backups) {
		streams := listed.After(b.Backup)
		if len(streams) == 0 || len(streams[0].SearchResults()) == 0 || streams[0].IsContestedAfter(b.Last) {
			continue
		}
		s, last := streams[0], min(listed.Reach(b.Backup).Revision, h.endOfLeg(i))
		if fetched != nil && fetched.ID == b.ID { // it shows damage that no name shows
			last = min(last, fetched.Last)
		}
		for _, o := range s.SearchResults() {
			if o.Last <= b.Last || o.Last > last || o.First > h.backups[0].Last+1 {
				continue
			}
			r := &resumption{first: o.First, base: i, stream: s}
			err := listed.Archive.ReadSearchResult(ctx, s, o, &r.searchResult)
			if err == nil && r.Backup == b.ID && r.Revision == o.Last && h.hasRulesOf(r.searchResult) {
				return r
			}
		}
	}
	return nil
}

// endOfLeg returns the revision of the backup after one, or [archive.NewestRevision].
func (h *Deletions) endOfLeg(backup int) int64 {
	if backup == len(h.backups)-1 {
		return archive.NewestRevision
	}
	return h.backups[backup+1].Last
}

// hasRulesOf reports whether a result has counted the same keys as this search, and has excused no more deletions.
func (h *Deletions) hasRulesOf(r searchResult) bool {
	return r.Format == searchFormat && r.OnlyLasting == h.detector.onlyLasting &&
		r.Acknowledged <= max(h.detector.acknowledged, h.backups[0].Last)
}

// resume begins the history with a stored result, and adds the changes after it up to a revision.
func (h *Deletions) resume(ctx context.Context, r *resumption, until int64, fetched *history.Source) (err error) {
	b, d := h.backups[r.base], &h.detector
	h.addBackup(ctx, b)
	h.first, h.stored.Revision, h.stored.Time = r.first, r.Revision, r.Time
	d.revision, d.keys = r.Revision, r.Keys
	for _, p := range r.Peaks {
		if p.Revision >= d.acknowledged && len(d.peaks) < maxPeaks {
			d.peaks = append(d.peaks, peak{dbfile.Count{Revision: p.Revision, Keys: p.Keys, Prefix: string(p.Prefix)}, p.Until})
		}
	}
	leased := leasedKeys{named: map[string]bool{}, unnamed: r.LeasedGroups}
	for _, key := range r.Leased {
		leased.named[string(key)] = true
	}

	rest := archive.Span{First: r.Revision + 1, Last: min(until, h.reach(ctx, b))}
	if rest.Last < rest.First {
		return nil
	}
	var chain *archive.Chain
	if h.isFetched(ctx, b, until, fetched) && fetched.Chain.Stream.Name == r.stream.Name {
		chain = fetched.Chain.Part(rest)
	} else if chain, err = h.finder.ChangesOf(ctx, b, r.stream, rest); err != nil {
		return err
	}
	if chain.Last < rest.Last || chain.HasUnsigned() {
		return errNotContinued
	}
	return h.addChain(ctx, chain, leased)
}

// errNotContinued means that the changes after a stored result cannot be read in its stream.
var errNotContinued = errors.New("the changes after the last search cannot be read")

// ErrNoResult means that a search has nothing that a later one may rely on.
var ErrNoResult = errors.New("the search for deleted keys has found a mass deletion, or has not read all changes")

// StoreResult stores how far [FindDeletions] has searched, for later searches. That call must have returned no error.
// Without new changes after the newest backup, StoreResult does nothing.
func (h *Deletions) StoreResult(ctx context.Context) error {
	if h.isPartial || len(h.detector.falls) > 0 {
		return ErrNoResult
	}
	if h.chain == nil || h.chain.Last <= h.backups[len(h.backups)-1].Last {
		return nil
	}
	newest, d := h.backups[len(h.backups)-1], h.detector
	listed := h.finder.Captured(ctx, newest.Last)
	streams := listed.After(newest.Backup)
	if listed.Err != nil || len(streams) == 0 || streams[0].Name != h.chain.Stream.Name ||
		streams[0].IsContestedAfter(newest.Last) {
		return ErrNoResult
	}
	isEncrypted := func(b *history.Source) bool { return b.Backup.Encrypted }
	if !streams[0].Encrypted && slices.ContainsFunc(h.backups, isEncrypted) { // a peak can have a prefix from there
		return ErrNoResult
	}

	r := searchResult{Format: searchFormat, Backup: newest.ID, Revision: d.revision, Time: h.stored.Time, Keys: d.keys,
		OnlyLasting: d.onlyLasting, Acknowledged: d.acknowledged, LeasedGroups: h.leased.unnamed}
	for _, p := range d.peaks {
		r.Peaks = append(r.Peaks, storedPeak{Revision: p.Revision, Keys: p.Keys, Prefix: []byte(p.Prefix), Until: p.until})
	}
	for _, key := range slices.Sorted(maps.Keys(h.leased.named)) {
		r.Leased = append(r.Leased, []byte(key))
	}
	searched := archive.Span{First: h.first, Last: d.revision}
	return listed.Archive.StoreSearchResult(ctx, streams[0], searched, h.finder.Now, r)
}
