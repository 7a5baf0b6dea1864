package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
)

// An UnlistedError means that no backup was found, but that a store which cannot be listed may have some. It is a
// [catalog.ErrNothingToRestore], so that other sources are tried.
type UnlistedError struct{ cause error }

func (e UnlistedError) Error() string {
	return "the backups are unknown, because a store cannot be listed: " + e.cause.Error()
}

func (e UnlistedError) Unwrap() []error { return []error{catalog.ErrNothingToRestore, e.cause} }

// A Request is what a person asked for. The zero value is the newest stored state.
type Request struct {
	At     string  // see [ParseRef]
	Before string  // a key: the state before its last change
	From   *Source // the only source that counts, or nil

	Stored bool // the point must be in a backup or its captured changes
	Whole  bool // the point must be a backup as it was taken
	// Damaged, with Whole, includes backups that failed their verification. The manifest is not read, because the caller
	// reports on it, so the point cannot be opened.
	Damaged bool
	// Replaces means that the point will replace the data of a cluster. A doubt about Before is a refusal then.
	Replaces bool
	// Writes means that keys of the point will be written. Then, and with Replaces, a revision that several histories
	// have is a refusal.
	Writes bool
	// Installs means that the point leaves requorum in another way: as a file, or in a drill. Then, and with Replaces and
	// Writes, a point without the required signature is a refusal.
	Installs bool
	// Prepares means that another program will restore the point. A newer backup of another history is a refusal then.
	Prepares bool
	// Undoes means that the caller expects only the keys that one command has saved.
	Undoes bool
}

// Resolve returns the point that a request names. If no source contains this state, the point is the last known state
// before it, and not exact.
//
// A request that contradicts itself, a future moment and a revision that the cluster never had are a
// [catalog.ErrReference]. If there is no state, the error is [catalog.ErrNothingToRestore].
func (f *Finder) Resolve(ctx context.Context, r Request) (p Point, err error) {
	ref, err := f.parse(r.At)
	switch {
	case err != nil:
		return p, err
	case r.Before != "" && r.At != "":
		return p, badRef("--before finds the revision itself: without --at")
	case catalog.IsFuture(ref.Moment, f.Now):
		return p, badRef("%s is in the future", ref.Moment.Format(time.RFC3339))
	case r.Before != "":
		p, err = f.before(ctx, r)
	case r.From != nil:
		return f.within(ctx, r.From, ref)
	case r.Whole:
		p, err = f.whole(ctx, r, ref)
	case !ref.Moment.IsZero():
		if reading, isStepped := f.findStep(ctx, catalog.Timelines(f.Lines, f.Snaps), ref.Moment); isStepped {
			p, err = f.atStep(ctx, reading, ref.Moment)
		} else if p, err = f.atMoment(ctx, ref.Moment); err == nil {
			p, err = f.refineMoment(ctx, p, ref.Moment)
		}
		if err == nil {
			p, err = f.nameLaterHistory(ctx, r, p, ref.Moment)
		}
	case ref.Name == "":
		p, err = f.atRevision(ctx, r, ref.Revision)
	default:
		if p, err = f.named(ctx, r, ref); err == nil && ref.Name == latest {
			p, err = f.nameNewerHistory(r, p)
		}
	}
	if errors.Is(err, catalog.ErrNothingToRestore) {
		err = errors.Join(err, f.Unlisted())
		if len(f.Snaps) == 0 && f.Unlisted() != nil {
			err = UnlistedError{f.Unlisted()}
		}
	}
	if err == nil && p.Partial() && !r.Undoes {
		p.Note = JoinNotes("it has ONLY the keys that one command changed, with revisions of its own", p.Note)
		if r.Replaces {
			return Point{}, p.RefusePartial()
		}
	}
	if err == nil {
		p, err = f.admit(r, ref, p)
		err = cmp.Or(f.refuseTwoWriters(ctx, r, ref, p), err)
	}
	return p, cmp.Or(context.Cause(ctx), err)
}

// choose returns the point that the catalog finds for ref among some backups.
func (f *Finder) choose(ctx context.Context, lines []catalog.Line, snaps []catalog.Snapshot, ref Ref) (Point, error) {
	c, err := catalog.Choose(lines, snaps, ref.String(), f.Now, f.manifests(ctx))
	if err != nil {
		return Point{}, err
	}
	s, err := f.backup(ctx, c.Backup)
	if err != nil {
		return Point{}, err
	}
	p := s.At(c.Revision)
	if p.Note = c.Note; c.Past != nil && c.Past.Earlier != nil {
		p.Earlier = new(f.listed(*c.Past.Earlier))
	}
	if c.Past != nil {
		p.Time = c.Past.Time
	}
	return p, nil
}

// inLine returns the state of one line at a revision, or the last stored state of this line before it.
func (f *Finder) inLine(ctx context.Context, line string, revision int64) (Point, error) {
	p, err := f.choose(ctx, []catalog.Line{{Line: line}}, f.Snaps, Ref{Revision: revision})
	if err == nil {
		p, err = f.approach(ctx, p, revision)
	}
	if current, _ := catalog.Current(f.Lines); line != current.Line {
		p.Note = JoinNotes(p.Note, fmt.Sprintf("it is from before the last restore or rebuild, in line %s", line))
	}
	p.Until = revision
	return p, err
}

// whole returns the backup that ref names.
func (f *Finder) whole(ctx context.Context, r Request, ref Ref) (Point, error) {
	if ref.Name != "" && ref.Revision > 0 {
		return Point{}, badRef("%s: name a whole backup here, or give --at", r.At)
	}
	find := catalog.Find
	if r.Damaged {
		find = catalog.FindAny
	}
	snap, note, err := find(f.Lines, f.Snaps, ref.String(), f.Now)
	if err != nil {
		return Point{}, err
	}
	s := &Source{Kind: KindStore, ID: snap.ID, Line: snap.Line, Last: snap.Revision, Backup: snap}
	if !r.Damaged {
		if s, err = f.backup(ctx, snap); err != nil {
			return Point{}, err
		}
	}
	p := s.Whole()
	p.Note = note
	return p, f.refuseRemote(ctx, ref.Revision, snap.Revision)
}

// named returns the backup with an ID, a revision in its history or its captured changes, or the newest state of a
// line.
func (f *Finder) named(ctx context.Context, r Request, ref Ref) (Point, error) {
	p, err := f.choose(ctx, f.Lines, f.Snaps, ref)
	switch {
	case err == nil && !strings.HasPrefix(p.ID, ref.Name):
		return f.extend(ctx, p, archive.NewestRevision)
	case err != nil || ref.Revision == 0:
		return p, err
	case ref.Branch != "" && ref.Revision > p.Revision:
		return f.onBranch(ctx, p.Source, ref)
	}
	switch p, err = f.extend(ctx, p, ref.Revision); {
	case err != nil, p.Chain != nil && p.Revision == ref.Revision:
		return p, err
	case p.Branch != "" && (r.Replaces || r.Writes): // the other writer may have the revision
		if err := f.refuseTwoWriters(ctx, r, ref, p); err != nil {
			return p, err
		}
	case p.Break.Why != "" && (r.Replaces || r.Writes):
		return p, agents.Refusal{What: p.Break.Why, Risk: "an earlier state lacks what was written after it"}.Offering(
			p.Offer())
	case p.Break.Why != "":
		return p, fmt.Errorf("%w: %s; give --at %s", catalog.ErrNothingToRestore, p.Break.Why, p.Ref())
	}
	return f.within(ctx, p.Source, Ref{Revision: ref.Revision})
}

// within returns a state of one source.
func (f *Finder) within(ctx context.Context, s *Source, ref Ref) (Point, error) {
	switch {
	case ref == Ref{Name: latest}:
		return s.Whole(), nil
	case ref.Name != "" || !ref.Moment.IsZero():
		return Point{}, badRef("%s has neither times nor backups: beside it, --at takes a revision", s)
	case s.Kind != KindStore:
		if _, err := f.Open(ctx, s); err != nil {
			return Point{}, err
		}
	}
	if !s.contains(ref.Revision) {
		return Point{}, fmt.Errorf("%w: %s has the revisions from %d to %d, not %d", catalog.ErrNothingToRestore, s,
			max(1, s.compacted), s.Last, ref.Revision)
	}
	p := s.At(ref.Revision)
	if !p.Past {
		return p, nil
	}
	p.Note = fmt.Sprintf("exactly revision %d, from a history that goes to revision %d", p.Revision, s.Last)
	if t := f.timeline(s.Line); len(t) > 0 && t[0].Revision <= p.Revision {
		p.Earlier = &t[t.FirstWith(p.Revision+1)-1]
		p.Time = p.Earlier.Time
	}
	return p, nil
}

// atMoment returns the last state that is known to be from before a moment.
func (f *Finder) atMoment(ctx context.Context, at time.Time) (Point, error) {
	// The time of a backup is rounded down, so a backup of the same second can have later changes.
	snaps := slices.Clone(f.Snaps)
	var first *catalog.Snapshot
	for i, s := range f.Snaps {
		if s.Time.Equal(at.Truncate(time.Second)) {
			snaps[i].Time = s.Time.Add(time.Second)
			if !s.Failed() && (first == nil || s.Revision < first.Revision) {
				first = &snaps[i]
			}
		}
	}
	p, err := f.choose(ctx, f.Lines, snaps, Ref{Moment: at})
	if first != nil && errors.Is(err, catalog.ErrNothingToRestore) {
		first.Time = first.Time.Add(-time.Second)
		p, err = f.choose(ctx, f.Lines, snaps, Ref{Moment: at})
		p.Until, p.Note = 0, "taken in the same second as the moment asked for, and there is no earlier backup"
		return p, err
	}
	if err != nil {
		return p, err
	}
	if first != nil {
		p.Note = JoinNotes(p.Note, fmt.Sprintf("backup %s of the same second can have later changes", first.ID))
	}
	p.Until = f.highestAt(ctx, f.timeline(p.Line), at)
	return p, nil
}

// atRevision returns the state at a revision, or the last backup before it.
func (f *Finder) atRevision(ctx context.Context, r Request, revision int64) (Point, error) {
	current, _ := catalog.Current(f.Lines)
	line := f.lineOf(revision)
	p, err := f.inLine(ctx, line, revision)
	if t := f.timeline(line); line == current.Line && !r.Stored && (len(t) == 0 || revision > newest(t)) {
		needed := revision
		if err == nil && p.Exact() { // the live source can only show that there is another history
			needed = archive.NewestRevision
		}
		live, liveErr := f.liveFrom(ctx, needed)
		switch {
		case needed != revision:
		case liveErr != nil && err == nil:
			p.Note = JoinNotes(p.Note, unknownSince(p.Source, liveErr))
		case liveErr != nil:
		case live.contains(revision):
			return f.within(ctx, live, Ref{Revision: revision})
		case revision > live.Last && live.Kind == KindCluster:
			return p, f.neverHad(ctx, revision, fmt.Sprintf("the running cluster is at revision %d", live.Last))
		case revision > live.Last && (err != nil || live.Last > p.Revision): // other members may have had more
			p, err = f.within(ctx, live, Ref{Revision: live.Last})
			p.Until, p.Note = revision, fmt.Sprintf("it is %d revisions before the one asked for", revision-live.Last)
		}
	}
	if errors.Is(err, catalog.ErrNothingToRestore) { // a cluster that was rebuilt by hand counts from 1 again
		if p, err = f.choose(ctx, f.Lines, f.Snaps, Ref{Revision: revision}); err == nil {
			p, err = f.approach(ctx, p, revision)
		}
		p.Until = 0
	}
	if err != nil || !p.Exact() {
		if saved := f.nameSaved(ctx, revision); saved != "" && err != nil {
			err = fmt.Errorf("%w; %s", err, saved)
		} else {
			p.Note = JoinNotes(p.Note, saved)
		}
	}
	if err != nil {
		return p, err
	}
	if err := f.refuseRemote(ctx, revision, p.Revision); err != nil {
		return p, err
	}
	p.anySource = true
	return f.nameHistory(ctx, r, p, revision)
}

// lineOf returns the newest line that can have had a revision. A restore opens its line above all earlier revisions.
func (f *Finder) lineOf(revision int64) string {
	lines := slices.Clone(f.Lines)
	for {
		l, ok := catalog.Current(lines)
		if !ok || !f.isRestored(l) || l.FirstRevision <= revision {
			return l.Line
		}
		lines = slices.DeleteFunc(lines, func(o catalog.Line) bool { return o.Line == l.Line })
	}
}

// Numbers of revisions after the last known one. Only a very busy cluster writes many between two backups, and a
// restore relies on no cluster writing tooMany.
const (
	many    = 10_000_000
	tooMany = 1_000_000_000
)

// refuseRemote returns an error if a revision is too far after the last state before it to be meant as a revision.
func (f *Finder) refuseRemote(ctx context.Context, revision, found int64) error {
	if _, isTime := f.asTime(revision); revision-found > tooMany || isTime && revision-found > many {
		return f.neverHad(ctx, revision, fmt.Sprintf("the last known revision before it is %d", found))
	}
	return nil
}

func (f *Finder) neverHad(ctx context.Context, revision int64, why string) error {
	if others := f.otherHistories(ctx, "", revision); len(others) > 0 {
		return badRef("revision %d is not in the current history: %s; give %s", revision, why,
			describeHistories(others))
	}
	if at, ok := f.asTime(revision); ok {
		why += "; if the number is a Unix time, write " + at.UTC().Format(time.RFC3339)
	}
	return badRef("the cluster never had revision %d: %s", revision, why)
}

// asTime returns a number as a Unix time of recent years, in seconds or milliseconds.
func (f *Finder) asTime(n int64) (time.Time, bool) {
	for _, at := range []time.Time{time.Unix(n, 0), time.UnixMilli(n)} {
		if at.After(f.Now.AddDate(-10, 0, 0)) && at.Before(f.Now.AddDate(1, 0, 0)) {
			return at, true
		}
	}
	return time.Time{}, false
}
