package decide

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	maxManifests    = 300 // a day of backups every five minutes; of more, an even selection is read
	manifestsAtOnce = 32
)

// Repository has what [FindDeletions] reads besides manifests and captured changes.
type Repository interface {
	history.RunRecords
	Facts(ctx context.Context, snap catalog.Snapshot, m catalog.Manifest) (catalog.Facts, error)
}

// A Deletions has the mass deletions in the last day of one line.
type Deletions struct {
	finder   *history.Finder
	repo     Repository
	backups  []*history.Source // the oldest first
	detector detector
	stored   catalog.Moment // the end of what the stores have

	// These are for [Deletions.StoreResult].
	first     int64          // the first revision that was searched
	chain     *archive.Chain // the last one that was read; or nil
	leased    leasedKeys     // at the end of chain
	isPartial bool           // a manifest or listed changes could not be read
}

// FindDeletions reads the last day of a line from the stores, without any database. It continues the newest stored
// result, if one fits. fetched, if not nil, is a source whose captured changes need not be fetched again. The history
// is valid also with an error, which is why it can lack a deletion.
func FindDeletions(ctx context.Context, f *history.Finder, repo Repository, line string,
	fetched *history.Source) (*Deletions, error) {
	h := &Deletions{finder: f, repo: repo}
	day := SearchedBackups(f.Snaps, line, f.Now)
	if len(day) == 0 {
		return h, nil
	}

	var listed archive.Listing
	var reads sync.WaitGroup
	reads.Go(func() { listed = f.Captured(ctx, ListedAfter(day)) })
	reads.Go(func() { h.detector.acknowledged = DeletionIntent.Read(ctx, repo, line, day[0].Time) })
	err := h.readManifests(ctx, day)
	if reads.Wait(); len(h.backups) == 0 {
		return h, err
	}
	h.first = h.backups[0].Last + 1
	h.detector.onlyLasting = !slices.ContainsFunc(h.backups, func(b *history.Source) bool {
		return b.Manifest.TransientKeys == nil
	})

	if r := h.findResult(ctx, listed, fetched); r != nil {
		resumed := *h
		wanted := h.chooseChanges(ctx, r.base, r.Revision)
		if resumed.resume(ctx, r, wanted[r.base], fetched) == nil {
			return &resumed, errors.Join(err, resumed.addBackups(ctx, r.base+1, wanted, fetched))
		}
	}
	return h, errors.Join(err, h.addBackups(ctx, 0, h.chooseChanges(ctx, 0, 0), fetched))
}

// addBackups continues the history with the backups from an index on, and with the changes that are wanted of each.
func (h *Deletions) addBackups(ctx context.Context, first int, wanted []int64, fetched *history.Source) (err error) {
	for i, b := range h.backups[first:] {
		h.addBackup(ctx, b)
		if until := wanted[first+i]; until > b.Last {
			err = errors.Join(err, h.addChanges(ctx, b, until, fetched))
		}
	}
	return err
}

// ListedAfter returns the revision after which [FindDeletions] first lists the changes, for the [SearchedBackups]. Just
// after a backup, the newest stored result is older than that backup.
func ListedAfter(searched catalog.Timeline) int64 {
	if len(searched) == 0 {
		return 0
	}
	return searched[max(0, len(searched)-2)].Revision
}

// SearchedBackups returns the backups of a line that [FindDeletions] compares: those of the last day, and one before.
func SearchedBackups(snaps []catalog.Snapshot, line string, now time.Time) catalog.Timeline {
	all := catalog.NewTimeline([]catalog.Line{{Line: line}}, snaps)
	return all[max(0, all.FirstAfter(now.Add(-OpenFor))-1):]
}

// readManifests reads the manifests of the searched backups. Without one of them, its neighbours are
// compared, so only the newest makes an error. Unsigned data must not decide which state is offered first.
func (h *Deletions) readManifests(ctx context.Context, day catalog.Timeline) error {
	f := h.finder
	backups := make([]*history.Source, min(len(day), maxManifests))
	needsSignature := f.Backups.Changes().Trust.Requires()
	var isPartial atomic.Bool
	var group errgroup.Group
	group.SetLimit(manifestsAtOnce)
	for i := range backups {
		snap := day[i*(len(day)-1)/max(1, len(backups)-1)]
		group.Go(func() error {
			m, err := f.Manifest(ctx, snap)
			if err != nil && !history.IsDamage(err) && !errors.Is(err, storage.ErrArchived) {
				isPartial.Store(true)
			}
			if err == nil && (m.Signed || !needsSignature) {
				m.Census, m.Inventory, m.Moments = "", nil, nil // they are large
				backups[i] = history.StoredSource(f.Backups, snap, m)
			} else if i == len(backups)-1 {
				return err
			}
			return nil
		})
	}
	err := group.Wait()
	h.isPartial = isPartial.Load()
	h.backups = slices.DeleteFunc(backups, func(b *history.Source) bool { return b == nil })
	return err
}

// addBackup continues the history up to a backup.
func (h *Deletions) addBackup(ctx context.Context, b *history.Source) {
	d, m := &h.detector, b.Manifest
	if m.Leases > 0 && m.LeasedKeys == 0 { // earlier versions have this number only in the facts
		facts, _ := h.repo.Facts(ctx, b.Backup, *m) // without them, all keys count
		for _, group := range facts.Leased {
			m.LeasedKeys += int64(group.Count)
		}
	}
	end, moments := h.countOf(b), catalog.Moments{h.stored, momentOf(b.Backup)}
	h.stored = momentOf(b.Backup)
	var r record
	switch {
	case d.revision == 0, d.revision >= end.Revision:
		d.revision, d.keys = end.Revision, end.Keys
		d.closeUndone()
	case json.Unmarshal(m.Deletions, &r) != nil:
		d.add(stepTo(end, d.revision, moments))
	default:
		if d.onlyLasting && r.Lasting != nil {
			r = *r.Lasting
		}
		if r.From > d.revision {
			d.add(stepTo(dbfile.Count{Revision: r.From, Keys: r.Keys}, d.revision, moments))
		}
		var facts catalog.Facts
		if len(r.Falls) > 0 {
			facts, _ = h.repo.Facts(ctx, b.Backup, *m) // the empty prefix is true as well
		}
		for i := range r.Falls {
			f := &r.Falls[i]
			f.prefix, f.By = facts.DeletedBelow, cmp.Or(f.By, h.stored.Time)
		}
		d.adopt(r.Falls, end)
	}
}

func (h *Deletions) countOf(backup *history.Source) dbfile.Count {
	m := backup.Manifest
	count := dbfile.Count{Revision: backup.Last, Keys: m.Keys - m.LeasedKeys}
	if m.TransientKeys != nil {
		count.Transient = *m.TransientKeys
	}
	return h.detector.counted(count)
}

// Continue returns the history with the later revisions of a database of the same cluster. It returns h after an error,
// and if the database had another number of keys at the end of h, because that shows another history.
func (h *Deletions) Continue(ctx context.Context, db CheckedDatabase) (*Deletions, error) {
	if len(h.backups) == 0 || db.Report.Revision <= h.detector.revision {
		return h, nil
	}
	longer := *h
	d := &longer.detector
	d.peaks, d.falls = slices.Clone(d.peaks), slices.Clone(d.falls)
	most := d.keys
	if len(d.peaks) > 0 {
		most = d.peaks[0].Keys
	}
	loss := history.LossOfKeys(most, d.counted(db.count()).Keys)
	if len(d.falls) == 0 && !db.mayHaveFall(d.revision) && !loss.IsMass() {
		return h, nil
	}
	first, err := db.feed(ctx, catalog.Moments{h.stored}, d)
	first = d.counted(first)
	if isOther := first.Revision == h.detector.revision && first.Keys != h.detector.keys; isOther || err != nil {
		return h, err
	}
	return &longer, nil
}

// DescribeUnknownDeletions returns the warning for an error of [FindDeletions] or [Deletions.Continue].
func DescribeUnknownDeletions(err error) string {
	return "the search for deleted keys is incomplete: " + err.Error()
}

// Open returns the newest mass deletion that is open, or nil.
func (h *Deletions) Open() *Deletion {
	if len(h.detector.falls) == 0 {
		return nil
	}
	f := h.detector.falls[len(h.detector.falls)-1]
	if !h.isOpen(f) {
		return nil
	}
	return &Deletion{Time: f.By, Deleted: f.Deleted, Of: f.Of, Prefix: printable(f.prefix), Before: f.Before,
		Last: f.Last, Ref: h.refOf(f.Before)}
}

// AddDeletions adds what [FindDeletions] has found in the line of the source.
func (f *Facts) AddDeletions(h *Deletions) {
	f.Deletion, f.Acknowledged = h.Open(), max(f.Acknowledged, h.detector.acknowledged)
	if len(h.backups) == 0 {
		return
	}

	last := h.backups[len(h.backups)-1]
	f.Stores.End = history.Backup{ID: last.ID, Revision: last.Last, Captured: h.stored.Revision - last.Last,
		Keys: h.detector.keys}
	if h.detector.onlyLasting {
		f.Stores.End.TransientKeys = new(int64)
	}
}

// OpenSpan returns the revision before the first open mass deletion, and the last revision of the newest one. Both are
// 0 if none is open.
func (h *Deletions) OpenSpan() (before, last int64) {
	for _, f := range h.detector.falls {
		if h.isOpen(f) {
			before, last = cmp.Or(before, f.Before), f.Last
		}
	}
	return before, last
}

func (h *Deletions) isOpen(f fall) bool { return f.By.IsZero() || h.finder.Now.Sub(f.By) <= OpenFor }

// Needs reports whether a backup restores the keys of an open mass deletion, or lets a later search find it. These are
// the backups from the last one before the deletion to the first one after it.
func (h *Deletions) Needs(backup string) bool {
	i := slices.IndexFunc(h.backups, func(b *history.Source) bool { return b.ID == backup })
	return i >= 0 && slices.ContainsFunc(h.detector.falls, func(f fall) bool {
		isEarlier := i+1 < len(h.backups) && h.backups[i+1].Last <= f.Before
		isLater := i > 0 && h.backups[i-1].Last >= f.Last
		return h.isOpen(f) && !isEarlier && !isLater
	})
}

// refOf returns the value of --at for a revision that the detector has seen.
func (h *Deletions) refOf(revision int64) string {
	ref := fmt.Sprint(revision)
	if revision > h.stored.Revision { // only a disk or the running cluster has it
		return ref
	}
	for _, b := range h.backups {
		switch {
		case b.Last == revision:
			ref = b.ID
		case b.Last < revision: // in its captured changes
			ref = archive.RefAt(b.ID, revision)
		case b.Manifest.CompactRevision <= revision && !h.hasBackupAt(revision):
			return archive.RefAt(b.ID, revision)
		}
	}
	return ref
}

func (h *Deletions) hasBackupAt(revision int64) bool {
	return slices.ContainsFunc(h.backups, func(b *history.Source) bool { return b.Last == revision })
}
