package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Backups are the stores of a cluster. *repository.Repository implements it, and documents the methods.
type Backups interface {
	Manifests
	Fetcher
	Stores() []string
	BeginSnapshots(ctx context.Context) (result func() ([]catalog.Snapshot, error), unlisted error)
	Lines(ctx context.Context) ([]catalog.Line, error)
	LostBackup(ctx context.Context, lines []catalog.Line, snaps []catalog.Snapshot, listed repository.RecordList) string
	Holds(ctx context.Context) ([]catalog.Hold, error)
	Marks(ctx context.Context) (catalog.Marks, error)
	ListRecords(ctx context.Context, since time.Time) repository.RecordList
}

// A History is what the stores had under the name of a cluster when [Load] listed them. It is safe for concurrent use,
// so callers must not change its slices. Captured changes, manifests and the names of records are read on first use.
type History struct {
	Backups Backups
	Began   time.Time // when Load was called

	Holds []catalog.Hold
	Marks catalog.Marks
	Snaps []catalog.Snapshot // the oldest first, with the results of [catalog.Mark] and [catalog.Marks.Apply]
	Lines []catalog.Line     // the oldest first

	// These errors are why a part may be incomplete. What it contains is valid. [repository.StoreErrors]
	// returns the failure of each store, and [History.Holdings] what follows from it.
	HoldsErr, MarksErr, SnapsErr, LinesErr error

	memo *memo // nil in a literal, which asks the stores each time
}

// Load lists the stores. A store that does not respond leaves the others usable.
//
// The order makes the parts agree while others write: a run opens its line before it ends its hold, a backup is deleted
// before its mark, and a line is written before its first backup.
func Load(ctx context.Context, backups Backups) *History {
	h := &History{Backups: backups}
	return h.load(ctx, func() error {
		var both sync.WaitGroup
		both.Go(func() { h.Holds, h.HoldsErr = backups.Holds(ctx) })
		h.Marks, h.MarksErr = backups.Marks(ctx)
		both.Wait()
		return errors.Join(h.HoldsErr, h.MarksErr)
	})
}

// LoadWithRecords is [Load], and lists the records since a time meanwhile, for [History.Records].
func LoadWithRecords(ctx context.Context, backups Backups, since time.Time) *History {
	var records repository.RecordList
	var listing sync.WaitGroup
	listing.Go(func() { records = backups.ListRecords(ctx, since) })
	h := Load(ctx, backups)
	listing.Wait()
	h.memo.store("records", records)
	return h
}

// load lists backups and lines into h, after the first steps. The manifests of the backups are read beside the lines.
func (h *History) load(ctx context.Context, first ...func() error) *History {
	h.Began, h.memo = time.Now(), new(memo)
	finish := func() ([]catalog.Snapshot, error) { return nil, nil }
	runInOrder(ctx, append(first, func() (err error) {
		_, _ = finish() // of an earlier listing, which this one replaces
		finish, err = h.Backups.BeginSnapshots(ctx)
		return err
	}, func() error {
		h.Lines, h.LinesErr = h.Backups.Lines(ctx)
		return h.LinesErr
	})...)
	h.Snaps, h.SnapsErr = finish()
	return h.markSnaps()
}

func (h *History) markSnaps() *History {
	catalog.Mark(h.Snaps, h.Lines)
	h.Marks.Apply(h.Snaps)
	return h
}

// runInOrder runs each step after the one before it. If a step takes half of the time until the deadline of ctx, the
// later ones begin, so that a store that hangs leaves time for the others. If the slow step succeeds after all,
// they are repeated.
func runInOrder(ctx context.Context, steps ...func() error) {
	deadline, hasDeadline := ctx.Deadline()
	if len(steps) == 1 || !hasDeadline {
		for _, step := range steps {
			_ = step() // it keeps its error
		}
		return
	}

	succeeded := make(chan bool, 1)
	go func() { succeeded <- steps[0]() == nil }()
	select {
	case <-succeeded:
	case <-time.After(time.Until(deadline) / 2):
		if runInOrder(ctx, steps[1:]...); !<-succeeded {
			return
		}
	}
	runInOrder(ctx, steps[1:]...)
}

// Reload lists the same stores anew.
func (h *History) Reload(ctx context.Context) *History { return Load(ctx, h.Backups) }

// ReloadBackups is [History.Reload], but it keeps the holds and marks, and the lines unless a backup is new. That is
// not enough for deleting.
func (h *History) ReloadBackups(ctx context.Context) *History {
	next := *h
	if h.Unlisted() != nil { // a store that hangs must leave time for the lines of the others
		return next.load(ctx)
	}

	next.memo = new(memo)
	finish, _ := h.Backups.BeginSnapshots(ctx) // finish returns the error, too
	next.Snaps, next.SnapsErr = finish()
	isSame := func(a, b catalog.Snapshot) bool { return a.Prefix == b.Prefix }
	if !slices.EqualFunc(h.Snaps, next.Snaps, isSame) {
		next.Lines, next.LinesErr = h.Backups.Lines(ctx)
	}
	return next.markSnaps()
}

// WithSnaps returns the same history with other backups, such as those of one store.
func (h *History) WithSnaps(snaps []catalog.Snapshot) *History {
	other := *h
	other.Snaps = snaps
	return &other
}

// Unlisted returns why there may be more backups or lines, or nil.
func (h *History) Unlisted() error { return errors.Join(h.SnapsErr, h.LinesErr) }

// Warn logs which properties of the backups may be unknown, although all backups were listed.
func (h *History) Warn(log *slog.Logger) {
	if h.SnapsErr != nil {
		return
	}
	if h.LinesErr != nil && !errors.Is(h.LinesErr, storage.ErrDenied) { // taking backups needs no right to read
		log.Warn("which backups are imports, or of the current line, may not be known", "error", h.LinesErr)
	}
	if h.MarksErr != nil {
		log.Warn("which backups are protected or will be deleted may not be known", "error", h.MarksErr)
	}
}

// Find returns the backup that ref selects; see [catalog.Find]. If a store was not listed, Find chooses among the
// backups of the others, and note mentions this.
func (h *History) Find(ref string, now time.Time) (found catalog.Snapshot, note string, err error) {
	unlisted := h.Unlisted()
	if len(h.Snaps) == 0 && unlisted != nil {
		return catalog.Snapshot{}, "", unlisted
	}
	found, note, err = catalog.Find(h.Lines, h.Snaps, ref, now)
	if err != nil {
		return catalog.Snapshot{}, "", errors.Join(err, unlisted)
	}
	if unlisted != nil {
		note = strings.TrimPrefix(note+"; not all could be seen: "+unlisted.Error(), "; ")
	}
	return found, note, nil
}

// Backup returns the backup with an ID.
func (h *History) Backup(id string) (catalog.Snapshot, bool) {
	if i := slices.IndexFunc(h.Snaps, func(s catalog.Snapshot) bool { return s.ID == id }); i >= 0 {
		return h.Snaps[i], true
	}
	return catalog.Snapshot{}, false
}

// Line returns the line with an ID.
func (h *History) Line(id string) (catalog.Line, bool) {
	if i := slices.IndexFunc(h.Lines, func(l catalog.Line) bool { return l.Line == id }); i >= 0 {
		return h.Lines[i], true
	}
	return catalog.Line{}, false
}

// Current returns the current line; see [catalog.Current].
func (h *History) Current() (catalog.Line, bool) { return catalog.Current(h.Lines) }

// Changes returns the place of the captured changes.
func (h *History) Changes() *archive.Archive { return h.Backups.Changes() }

// Captured lists the changes in the queue of this machine, and in the named stores or else in all. The listing has at
// least the revisions after one. A store whose listing of backups has failed is skipped, because it would take as long
// again; [History.Unlisted] reports it.
func (h *History) Captured(ctx context.Context, after int64, stores ...string) archive.Listing {
	return h.listChanges(ctx, after, h.withoutUnlisted(h.changesIn(stores).WithQueue()))
}

// StoredChanges is [History.Captured] without the queue. It skips no store.
func (h *History) StoredChanges(ctx context.Context, after int64, stores ...string) archive.Listing {
	return h.listChanges(ctx, after, h.changesIn(stores))
}

// ForgetChanges lets the next call list the captured changes anew.
func (h *History) ForgetChanges() {
	if h.memo == nil {
		return
	}
	for key := range h.memo.values.Range {
		if key == "outline" || strings.HasPrefix(key.(string), "changes") {
			h.memo.values.Delete(key)
		}
	}
}

func (h *History) changesIn(stores []string) *archive.Archive {
	if len(stores) == 0 {
		return h.Changes()
	}
	return h.Changes().In(stores...)
}

func (h *History) withoutUnlisted(a *archive.Archive) *archive.Archive {
	part := *a
	part.Stores = slices.DeleteFunc(slices.Clone(a.Stores), func(s archive.Store) bool {
		hasFailed := func(e *repository.StoreError) bool { return e.Store == s.Name }
		isInStore := func(b catalog.Snapshot) bool { return slices.Contains(b.Stores, s.Name) }
		return slices.ContainsFunc(repository.StoreErrors(h.Unlisted()), hasFailed) &&
			!slices.ContainsFunc(h.Snaps, isInStore)
	})
	return &part
}

func (h *History) listChanges(ctx context.Context, after int64, a *archive.Archive) archive.Listing {
	if outline, ok := peek[archive.Listing](h.memo, "outline"); ok {
		if part, ok := outline.Part(a, after); ok {
			return part
		}
	}

	key := "changes"
	for _, s := range a.Stores {
		key += "\x00" + s.Name
	}
	defer h.memo.lock(ctx, key)()
	earlier, _ := peek[archive.Listing](h.memo, key)
	if part, ok := earlier.Part(a, after); ok {
		return part
	}
	l := a.List(ctx, h.Lines, after)
	h.memo.store(key, l)
	return l
}

// Outline returns [archive.Archive.ListOutline] of the queue and all stores. Later listings use it where they can.
func (h *History) Outline(ctx context.Context) archive.Listing {
	l, _ := remember(ctx, h.memo, "outline", func() (archive.Listing, error) {
		l := h.Changes().WithQueue().ListOutline(ctx, h.Lines)
		return l, l.Err
	})
	return l
}

// Ranges returns which revisions the backups and the captured changes contain; see [catalog.FindRanges]. It reads at
// most maxReads manifests, the newest first. The result is valid even with an error: what was not read is
// [catalog.RangeUnknown].
func (h *History) Ranges(ctx context.Context, maxReads int) (catalog.Ranges, error) {
	ranges, err := h.Changes().BackupRanges(ctx, h.Lines, h.Snaps, maxReads)
	captured := h.Outline(ctx)
	ranges = captured.AddTo(ranges, h.Snaps)
	for i := range ranges {
		ranges[i].Cluster = h.Changes().Trust.Cluster
		if h.SnapsErr != nil && ranges[i].State == catalog.RangeGap { // the missing backups may fill it
			ranges[i].State = catalog.RangeUnknown
		}
	}
	return ranges, errors.Join(h.SnapsErr, err, cmp.Or(h.LinesErr, captured.Err))
}

// LostBackup returns the ID of the last backup if only a record names it, or "".
func (h *History) LostBackup(ctx context.Context) string {
	id, _ := remember(ctx, h.memo, fmt.Sprint("lost ", len(h.Snaps)), func() (string, error) { // see WithSnaps
		return h.Backups.LostBackup(ctx, h.Lines, h.Snaps, h.ListedRecords()), ctx.Err()
	})
	return id
}

// Manifest returns the manifest of a backup; see [repository.Repository.Manifest]. Only a failed read is repeated.
func (h *History) Manifest(ctx context.Context, snap catalog.Snapshot) (catalog.Manifest, error) {
	key := strings.Join(append([]string{"manifest", snap.Prefix, snap.ID}, snap.Stores...), "\x00")
	return remember(ctx, h.memo, key, func() (catalog.Manifest, error) { return h.Backups.Manifest(ctx, snap) })
}

// Records lists the records since a time, or returns an earlier listing that has them, and perhaps older ones.
func (h *History) Records(ctx context.Context, since time.Time) repository.RecordList {
	defer h.memo.lock(ctx, "records")()
	listed := h.ListedRecords()
	if !listed.Covers(since) {
		listed = h.Backups.ListRecords(ctx, since)
		h.memo.store("records", listed)
	}
	return listed
}

// ListedRecords returns the last result of [History.Records], or an empty one.
func (h *History) ListedRecords() repository.RecordList {
	listed, _ := peek[repository.RecordList](h.memo, "records")
	return listed
}
