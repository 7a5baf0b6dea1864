package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sort"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file continues backups with captured changes.

// Captured lists the captured changes, at least those after a revision.
func (f *Finder) Captured(ctx context.Context, after int64) archive.Listing {
	switch {
	case f.captured.Covers(after):
	case f.Store != "":
		f.captured = f.listChanges(ctx, after, f.withoutUnlisted(f.Changes().In(f.Store)))
	default:
		f.captured = f.History.Captured(ctx, after)
	}
	return f.captured
}

// fetchChain returns as much of a span as the stores have. Only signed changes continue a signed backup.
func (f *Finder) fetchChain(ctx context.Context, afterSigned bool, s *archive.Stream, want archive.Span) (
	*archive.Chain, error) {
	if err := f.createChainFile(); err != nil {
		return nil, err
	}
	return f.archive(afterSigned).Fetch(ctx, s, want, f.chainFile), context.Cause(ctx)
}

// fetchBranches is fetchChain for each history in the span.
func (f *Finder) fetchBranches(ctx context.Context, afterSigned bool, s *archive.Stream, want archive.Span) (
	[]*archive.Chain, error) {
	if err := f.createChainFile(); err != nil {
		return nil, err
	}
	return f.archive(afterSigned).Branches(ctx, s, want, f.chainFile), context.Cause(ctx)
}

// createChainFile creates the one file of all chains, unless it exists. It lasts as long as a chain is used.
func (f *Finder) createChainFile() error {
	if f.chainFile != nil {
		return nil
	}
	file, err := f.Create(0)
	if err == nil {
		f.chainFile = archive.ShareFile(file)
	}
	return err
}

func (f *Finder) archive(onlySigned bool) *archive.Archive {
	if onlySigned {
		return f.captured.Archive.Signed()
	}
	return f.captured.Archive
}

// A Break is where the changes after a backup end, although later ones were captured.
type Break struct {
	Why    string
	Err    error // why the next change cannot be read, or nil
	Behind bool  // later changes can be read, or may be when a store answers
	// Unsigned is the revision up to which changes follow whose first one lacks only its signature, or 0.
	Unsigned int64
	// Restarted is when capture began again behind the break, if it has no backup to continue yet, or zero.
	Restarted time.Time
}

// extend continues a whole backup with the changes up to a revision, as far as they are unbroken.
func (f *Finder) extend(ctx context.Context, p Point, until int64) (Point, error) {
	if p.Past || p.Chain != nil || p.Revision >= until {
		return p, nil
	}
	listed, base := f.Captured(ctx, p.Revision), p.Source
	best := &archive.Chain{Span: archive.Span{Last: p.Revision}}
	for _, s := range f.streamsAfter(ctx, listed, base) {
		if min(s.End().Last, until) <= best.Last {
			continue
		}
		c, err := f.fetchChain(ctx, base.Manifest.Signed, s, archive.Span{First: base.Last + 1, Last: until})
		if err != nil {
			return p, err
		}
		if c.Last > best.Last || best.Stream == nil {
			best = c
		}
	}
	if best.Last > base.Last {
		longer := *base
		longer.Chain, longer.Last, longer.opened = best, best.Last, nil
		p.Source, p.Revision, p.Until, p.Time = &longer, best.Last, max(p.Until, best.Last), longer.Whole().Time
		if until != archive.NewestRevision {
			if at, _, err := best.Revision(ctx, best.Last); err == nil && !at.Late { // Open reports the error
				p.Time = at.Time
			}
		}
		if best.IsBranch {
			longer.Branch = best.Branch()
			p.Note = JoinNotes(p.Note, "TWO machines have stored different changes; these are from "+
				cmp.Or(best.Machine(ctx), "one of them"))
		}
		if best.Failed {
			p.Note = JoinNotes(p.Note, "some of its changes have FAILED a verification")
		}
	}
	switch end := listed.End(p.Line, f.Snaps); {
	case p.Revision >= until:
	case best.IsBranch && best.Broken == nil: // later revisions are those of the other writer
	case end.Last > p.Revision && (until == archive.NewestRevision || best.Broken != nil):
		why := fmt.Sprintf("the later ones are not known to continue backup %s", p.ID)
		if best.Broken != nil {
			why = best.Broken.Error()
		}
		p.Break = Break{Err: best.Broken, Behind: best.Behind || best.Broken == nil || end.Last > best.Stream.End().Last}
		p.Break.Why = fmt.Sprintf("changes were captured up to revision %d of %s, but the last good revision is %d: %s",
			end.Last, end.Time.Format(time.RFC3339), p.Revision, why)
		p.Break.Restarted = listed.Restarted(p.Backup)
		if best.EndsAtUnsigned() {
			p.Break.Unsigned = best.Stream.Reach(catalog.Moment{Revision: p.Revision}).Revision
		}
		p.Until = max(p.Until, min(until, end.Last))
	case listed.Err != nil:
		p.Break = Break{Why: "later changes are unknown: " + listed.Err.Error(), Behind: len(listed.Streams) > 0}
	}
	p.Note = JoinNotes(p.Note, p.Break.Why)
	return p, nil
}

// ChangesAfter returns the unbroken changes that continue a backup, at most up to a revision, or nil.
func (f *Finder) ChangesAfter(ctx context.Context, backup *Source, until int64) (*archive.Chain, error) {
	p, err := f.extend(ctx, backup.Whole(), until)
	return p.Chain, err
}

// ChangesOf returns as much of a span as a listed stream has, under the rule for the changes after a backup.
func (f *Finder) ChangesOf(ctx context.Context, backup *Source, s *archive.Stream, want archive.Span) (
	*archive.Chain, error) {
	return f.fetchChain(ctx, backup.Manifest.Signed, s, want)
}

// withLastChanges returns a backup with only its captured changes from a revision on, or at least the last one. That
// is enough to compare it with a later database, but it must not be opened. The result is nil if the names of the
// objects leave a doubt about these changes, or if they are all of them.
func (f *Finder) withLastChanges(ctx context.Context, backup *Source, first int64) *Source {
	listed := f.Captured(ctx, backup.Last)
	last := listed.Reach(backup.Backup).Revision
	if first = min(first, last); first <= backup.Last+1 {
		return nil
	}

	c, err := f.ChangesOf(ctx, backup, listed.After(backup.Backup)[0], archive.Span{First: first, Last: last})
	if err != nil || c.Last < last || c.IsBranch {
		return nil
	}
	end := *backup
	end.Chain, end.Last, end.opened = c, last, nil
	return &end
}

// approach is extend for a point whose note describes its distance from the revision.
func (f *Finder) approach(ctx context.Context, p Point, revision int64) (Point, error) {
	note := p.Note
	p.Note = ""
	p, err := f.extend(ctx, p, revision)
	if p.Chain == nil {
		p.Note = JoinNotes(note, p.Note)
	} else if p.Revision < revision {
		p.Note = JoinNotes(fmt.Sprintf("it is %s before the one asked for", catalog.Count(revision-p.Revision, "revision")),
			p.Note)
	}
	return p, err
}

// capturedAt returns the last revision of a line that was received before a moment, or 0, and whether the next one is
// known to be from after it.
func (f *Finder) capturedAt(ctx context.Context, line string, at time.Time) (revision int64, exact bool, err error) {
	var isSigned bool
	var after int64
	if t := f.timeline(line); t.FirstAfter(at.Add(-time.Second)) > 0 {
		base := t[t.FirstAfter(at.Add(-time.Second))-1]
		after, isSigned = base.Revision, f.Backups.Changes().Trust.Last().IsSigned(base)
	}
	for _, s := range f.Captured(ctx, after).OfLine(line, f.Snaps) {
		span := s.Around(at)
		if at.Before(s.Began) {
			continue
		}
		for _, o := range s.Objects {
			if span.Last == 0 || o.Last < span.First {
				revision = max(revision, o.Last)
			}
		}
		if span.Last == 0 {
			continue
		}
		c, err := f.fetchChain(ctx, isSigned, s, span)
		if err != nil {
			return 0, false, err
		}
		next, err := c.FirstAfter(ctx, at)
		switch {
		case err != nil:
			return 0, false, err
		case next.Revision == 0 && c.Last >= c.First:
			revision = max(revision, c.Last)
		case next.Revision > c.First, next.Revision == max(after, revision)+1: // else a gap hides the time before
			if revision = max(revision, next.Revision-1); !next.Late {
				return next.Revision - 1, true, nil
			}
		}
	}
	return revision, false, nil
}

// refineMoment returns the state at a moment by the captured changes, or else p, which the backups alone show.
func (f *Finder) refineMoment(ctx context.Context, p Point, at time.Time) (Point, error) {
	revision, exact, err := f.capturedAt(ctx, p.Line, at)
	if err != nil {
		return p, err
	}

	// No later change can prove the state of an idle cluster, but the capture of this machine may have seen it.
	last := catalog.Moment{Time: at, Revision: max(revision, p.Revision)}
	if f.Backups.Changes().Queue.SeenUntil(last).After(at) {
		revision, exact = last.Revision, true
	}
	if addsNothing := revision < p.Revision || (revision == p.Revision && !exact); addsNothing {
		return p, nil
	}

	found, err := f.inLine(ctx, p.Line, revision)
	switch {
	case err != nil || found.Revision < p.Revision:
		return p, err
	case !exact:
		found.Until = f.highestAt(ctx, f.timeline(p.Line), at)
		if live, err := f.liveFrom(ctx, archive.NewestRevision); err == nil && live.Kind == KindCluster &&
			live.Line == p.Line &&
			live.Last == revision {
			found.Until = revision
		}
	}
	if found.Exact() {
		found.Time = at.UTC()
	} else if found.Revision == revision {
		found.Note = JoinNotes("the last change that was captured before that moment; later ones were received late, "+
			"or not at all", found.Note)
	}
	return found, nil
}

// apply adds the captured changes to the checked database of the backup, or to an empty file.
func (s *Source) apply(ctx context.Context, file *os.File) error {
	var before archive.Digest
	if s.Manifest != nil && s.Manifest.Revision > s.Manifest.CompactRevision {
		if err := dbfile.ReadRevision(file, s.Manifest.Revision, before.Add); err != nil {
			return err
		}
	}
	db, err := dbfile.Append(file)
	if err != nil {
		return err
	}
	s.receipts = nil
	ttls, err := s.Chain.Rows(ctx, before.Sum(), func(r archive.Row) error {
		s.addReceipt(r.Receipt)
		return db.Add(r.Revision, r.Data, r.Deleted)
	})
	if err = s.explainDamage(err); err == nil {
		err = db.AddLeases(ttls)
	}
	if err == nil && s.Manifest != nil && s.compacted > s.Manifest.CompactRevision {
		err = db.Compact(s.compacted)
	}
	return errors.Join(err, db.Close())
}

// addReceipt keeps the receipt of the next row, if it is the first of its second.
func (s *Source) addReceipt(r archive.Receipt) {
	if n := len(s.receipts); n == 0 || s.receipts[n-1].Time.Unix() != r.Time.Unix() || s.receipts[n-1].Late != r.Late {
		s.receipts = append(s.receipts, r)
	}
}

// readReceipts reads the times of the captured changes without the database. s can be nil.
func (s *Source) readReceipts(ctx context.Context) error {
	if s == nil || s.Chain == nil || len(s.receipts) > 0 {
		return nil
	}
	_, err := s.Chain.Rows(ctx, "", func(r archive.Row) error {
		s.addReceipt(r.Receipt)
		return nil
	})
	return s.explainDamage(err)
}

// explainDamage returns an error of the source's chain as a failed verification, if it is one.
func (s *Source) explainDamage(err error) error {
	if errors.Is(err, archive.ErrDamaged) || errors.Is(err, archive.ErrForeign) {
		if err = fmt.Errorf("%w: %w", repository.ErrVerify, err); s.Manifest != nil {
			err = fmt.Errorf("%w; the backup without them is --at %s", err, s.ID)
		}
	}
	return err
}

// isContradicted reports whether a checked database has other rows than the captured changes of the source, in the last
// revision that both have. What cannot be compared is no difference.
func (s *Source) isContradicted(ctx context.Context, file *os.File, whole dbfile.Report) bool {
	revision := min(s.Last, whole.Revision)
	if s.Chain == nil || revision < s.Chain.First || revision <= whole.CompactRevision {
		return false
	}
	var other archive.Digest
	_, own, err := s.Chain.Revision(ctx, revision)
	return err == nil && dbfile.ReadRevision(file, revision, other.Add) == nil && other.Sum() != own
}

// capturedParts returns the parts that captured changes have of the revisions from first to last, the oldest first.
func (f *Finder) capturedParts(ctx context.Context, first, last int64) (all []Part, err error) {
	if first > last {
		return nil, nil
	}
	for _, t := range slices.Backward(f.timelines()) {
		for _, s := range f.Captured(ctx, first-1).OfLine(t[0].Line, f.Snaps) {
			for i, tried := 0, int64(0); i < len(s.Objects); i++ {
				o := s.Objects[i]
				want := archive.Span{First: max(first, o.First), Last: last}
				if want.First > min(last, o.Last) || want.First <= tried {
					continue
				}
				c, err := f.fetchChain(ctx, false, s, want)
				if err != nil {
					return nil, err
				}
				if tried = c.Last + 1; c.Broken != nil {
					f.say("warning: the captured changes have a gap: %v", c.Broken)
				}
				if c.Last >= c.First {
					src := &Source{Kind: KindChanges, ID: s.Name, Line: t[0].Line, Last: c.Last, Chain: c, compacted: c.First - 1}
					all, first = append(all, Part{Source: src, First: c.First, Last: c.Last}), c.Last+1
				}
			}
		}
	}
	return all, nil
}

// preferCaptured returns consecutive parts with the captured ones in their place, wherever these exist.
func preferCaptured(parts, captured []Part) (all []Part) {
	first := int64(0)
	keep := func(until int64) {
		for _, p := range parts {
			if p.First, p.Last = max(p.First, first), min(p.Last, until); p.First <= p.Last {
				all = append(all, p)
			}
		}
	}
	for _, c := range captured {
		keep(c.First - 1)
		all, first = append(all, c), c.Last+1
	}
	keep(archive.NewestRevision)
	return all
}

// received returns the times between which a revision of open captured changes was written. after can be zero.
func (s *Source) received(revision int64) (after, before time.Time) {
	i := sort.Search(len(s.receipts), func(i int) bool { return s.receipts[i].Revision > revision }) - 1
	before = s.receipts[i].Time.Truncate(time.Second).Add(time.Second)
	for _, r := range slices.Backward(s.receipts[:i+1]) {
		if !r.Late {
			return r.Time.Truncate(time.Second), before
		}
	}
	return after, before
}
