package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A Finder finds the states of one cluster, for one command. It reads each source at most once. Its methods must not be
// called at the same time. The caller closes it.
type Finder struct {
	*History
	Now   time.Time // when the person asked
	Store string    // if set, only its captured changes count
	// Rehearses means that no point reaches a real cluster, so that no second writer is searched for.
	Rehearses bool

	// Live returns the source that has what happened after the newest backup: the running cluster, or a member's disk.
	// If it is nil, no database is needed to resolve a request without Before and From.
	Live func(ctx context.Context) (*Source, error)
	// Create returns an empty file without a name for a database or for captured changes. Open also needs Progress.
	Create   func(size int64) (*os.File, error)
	Progress Progress
	Select   dbfile.Select // keys for the index of the sources that Open reads
	// Say, if set, reports to a person what was found on the way.
	Say func(format string, args ...any)

	focus   string             // see [Finder.Focus]
	stored  map[string]*Source // by the ID of the backup
	live    *Source
	liveErr error
	open    []*Source
	temp    []*os.File

	captured  archive.Listing     // see [Finder.Captured]
	chainFile *archive.SharedFile // see [Finder.createChainFile]
}

// LoadFinder returns a Finder for the backups that the stores list. A store that does not answer leaves the others
// usable.
func LoadFinder(ctx context.Context, backups Backups, now time.Time) *Finder {
	return &Finder{History: Load(ctx, backups), Now: now}
}

// Open returns the checked file of a source, which has all of its points. The file stays open until Close.
func (f *Finder) Open(ctx context.Context, s *Source) (*os.File, error) {
	if s.opened == nil {
		f.warnUnsigned(s)
		file, err := f.Create(s.Size)
		if err != nil {
			return nil, err
		}
		db, err := Open(ctx, s.Whole(), file, OpenOptions{Progress: f.Progress, Select: f.Select})
		if err != nil {
			return nil, errors.Join(err, file.Close())
		}
		s.opened, s.Last, s.compacted = db, db.Whole.Revision, db.Whole.CompactRevision
		f.open = append(f.open, s)
	}
	return s.opened.File, nil
}

// Temp returns an empty file without a name, which stays open until Close.
func (f *Finder) Temp() (*os.File, error) {
	file, err := f.Create(0)
	if err == nil {
		f.temp = append(f.temp, file)
	}
	return file, err
}

// Close frees the files of all sources. They are read again if they are opened afterwards.
func (f *Finder) Close() {
	for _, s := range f.open {
		_ = s.opened.Close() // it was only read, and has no name
		s.opened = nil
	}
	for _, file := range f.temp {
		_ = file.Close() // its contents are no longer needed
	}
	f.open, f.temp, f.chainFile = nil, nil, nil
}

// release frees the file of one open source.
func (f *Finder) release(s *Source) {
	_ = s.opened.Close() // it was only read, and has no name
	s.opened = nil
	f.open = slices.DeleteFunc(f.open, func(open *Source) bool { return open == s })
}

func (f *Finder) say(format string, args ...any) {
	if f.Say != nil {
		f.Say(format, args...)
	}
}

// parse is [ParseRef], and reports how it understood a moment that can be read in several ways. From then on,
// a backup that the text names counts.
func (f *Finder) parse(text string) (Ref, error) {
	ref, err := ParseRef(text, f.Now)
	if _, unclear := catalog.ParseMoment(text, f.Now); unclear != nil && !ref.Moment.IsZero() {
		f.say("%s is %s", text, ref.Moment.Format(time.RFC3339))
	}
	f.include(ref.Name)
	return ref, err
}

// backup returns a backup as a source.
func (f *Finder) backup(ctx context.Context, snap catalog.Snapshot) (*Source, error) {
	if f.stored[snap.ID] == nil {
		snap = f.listed(snap)
		m, err := f.Manifest(ctx, snap)
		if errors.Is(err, repository.ErrVerify) {
			if t := f.timeline(snap.Line); len(t) > 1 && t[len(t)-1].ID == snap.ID {
				if earlier := t[len(t)-2]; f.Captured(ctx, earlier.Revision).Ref(earlier) != earlier.ID {
					return nil, fmt.Errorf("%w; the backup before it, with its changes, is --at %s", err, f.captured.Ref(earlier))
				}
			}
			return nil, fmt.Errorf("%w; choose another backup with --at: %s shows them", err, message.Mention(ctx, "list"))
		} else if err != nil {
			return nil, fmt.Errorf("read the manifest of backup %s: %w", snap.ID, err)
		}
		if f.stored == nil {
			f.stored = map[string]*Source{}
		}
		f.stored[snap.ID] = StoredSource(f.Backups, snap, m)
	}
	return f.stored[snap.ID], nil
}

// listed returns a backup as the stores list it.
func (f *Finder) listed(snap catalog.Snapshot) catalog.Snapshot {
	return f.Snaps[slices.IndexFunc(f.Snaps, func(s catalog.Snapshot) bool { return s.ID == snap.ID })]
}

// manifests returns the function with which the catalog reads manifests.
func (f *Finder) manifests(ctx context.Context) func(catalog.Snapshot) (catalog.Manifest, error) {
	return func(snap catalog.Snapshot) (catalog.Manifest, error) {
		s, err := f.backup(ctx, snap)
		if err != nil {
			return catalog.Manifest{}, errors.Unwrap(err) // the catalog names the backup
		}
		return *s.Manifest, nil
	}
}

// timeline returns the good backups of a line.
func (f *Finder) timeline(line string) catalog.Timeline {
	return catalog.NewTimeline([]catalog.Line{{Line: line}}, f.Snaps)
}

// errOtherHistory means that the live source does not continue the current line.
var errOtherHistory = errors.New("another history than the newest backups")

// liveFrom returns the live source, if it continues the current line. It is open if it has reached the revision.
func (f *Finder) liveFrom(ctx context.Context, revision int64) (*Source, error) {
	if f.live == nil && f.liveErr == nil {
		f.live, f.liveErr = f.findLive(ctx)
	}
	if f.liveErr == nil && f.live.Last >= revision {
		if _, f.liveErr = f.Open(ctx, f.live); f.liveErr == nil {
			f.liveErr = f.refuseContradiction(ctx, f.live)
		}
	}
	return f.live, f.liveErr
}

// refuseContradiction returns errOtherHistory if the contents of the open live source contradict the newest backup. If
// they cannot be compared, it relies on what the last backup of this cluster has found.
func (f *Finder) refuseContradiction(ctx context.Context, live *Source) error {
	if live.Follows == nil {
		return nil
	}
	backup := CopyOfBackup(*live.Follows, live.Follows.Revision)
	switch Relate(ctx, CopyOfContents(live.contentsAt(live.Last)), backup).Fork() {
	case ProvenFork:
		return fmt.Errorf("%s has %w: it differs from backup %s at revision %d", live, errOtherHistory,
			live.Follows.ID, live.Follows.Revision)
	case PossibleFork:
		for _, l := range f.Lines {
			if l.Unconfirmed() && l.Parent == live.Line && l.Time.After(live.Follows.Time) {
				return fmt.Errorf("%s has %w: that of the unconfirmed line %s", live, errOtherHistory, l.Line)
			}
		}
	case NoFork:
	}
	return nil
}

func (f *Finder) findLive(ctx context.Context) (*Source, error) {
	if f.Live == nil {
		return nil, errors.New("only backups are read")
	}
	listed := f.captured // from before the cluster is asked
	s, err := f.Live(ctx)
	if err != nil {
		return nil, err
	}
	line, known := catalog.Current(f.Lines)
	reached := line.FirstRevision
	if t := f.timeline(line.Line); len(t) > 0 {
		reached = newest(t)
		if s.Kind == KindCluster { // a disk can lag
			reached = listed.Reach(t[len(t)-1]).Revision
		}
		if stored, err := f.backup(ctx, t[len(t)-1]); err == nil { // without a manifest, only numbers are compared
			s.Follows = stored.Manifest
		}
	}
	if s.Kind != KindCluster { // only the database of a disk has its revision
		_, err = f.Open(ctx, s)
	}
	if err != nil || !known {
		return s, err
	}
	isBehind := RelateByNumbers(CopyAt(s.ClusterID, s.Last), CopyAt(line.ClusterID, reached)).WentBack()
	if isBehind || s.ClusterID != line.ClusterID { // an unknown id is not enough
		return s, fmt.Errorf("%s has %w: cluster id %s at revision %d, after %s at revision %d", s, errOtherHistory,
			s.ClusterID, s.Last, line.ClusterID, reached)
	}
	s.Line = line.Line
	return s, nil
}

// liveAfter is liveFrom for a caller that uses the live source together with the newest backup. A cluster that was
// rebuilt by hand can have the same ID and a higher revision, so liveAfter compares the keys that both must have,
// if their hashes cannot be compared.
func (f *Finder) liveAfter(ctx context.Context, stored *Source) (*Source, error) {
	live, err := f.liveFrom(ctx, stored.Last+1)
	if err != nil || stored.ID == "" || live.Line != stored.Line || live.Last <= stored.Last {
		return live, err
	}

	// Captured changes that could be compared, and agree, save the download of the backup.
	later := CopyOfContents(live.contentsAt(max(live.compacted, stored.Last)))
	r, hasComparedChanges := Relate(ctx, later, CopyOfStored(stored, stored.Last)), live.compacted < stored.Last
	if r.Fork() == PossibleFork && (stored.Chain == nil || !hasComparedChanges) {
		if _, err := f.Open(ctx, stored); err != nil {
			return nil, err
		}
		r = Relate(ctx, later, CopyOfContents(stored.contentsAt(stored.Last)))
	}

	switch {
	case r.Kind == Forked:
		return nil, fmt.Errorf("%s has %w: it differs from %s at revision %d", live, errOtherHistory, stored, stored.Last)
	case r.Evidence == unreadableData:
		return nil, cmp.Or(context.Cause(ctx), fmt.Errorf("%s cannot be compared with %s", live, stored))
	}
	return live, nil
}

// unknownSince returns where an answer ends, because the live source cannot be read.
func unknownSince(s *Source, why error) string {
	if s.Chain != nil {
		return fmt.Sprintf("changes since the captured revision %d of %s are unknown: %v", s.Last,
			s.Whole().Time.Format(time.RFC3339), why)
	}
	snap := s.Backup
	return fmt.Sprintf("changes since backup %s of %s, revision %d, are unknown: %v", snap.ID,
		snap.Time.Format(time.RFC3339), snap.Revision, why)
}
