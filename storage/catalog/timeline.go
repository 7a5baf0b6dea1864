package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// Timeline contains the good backups of one line, from the lowest revision to the highest.
type Timeline []Snapshot

// NewTimeline selects and sorts the backups of the current line.
func NewTimeline(lines []Line, snaps []Snapshot) Timeline {
	line, _ := Current(lines)
	return timelineOf(line.Line, snaps)
}

// Timelines returns the timeline of the current line, which can be empty, and then those of the earlier lines, the one
// that was opened last first. Imports and unconfirmed lines are left out.
func Timelines(lines []Line, snaps []Snapshot) []Timeline {
	all := []Timeline{NewTimeline(lines, snaps)}
	current, _ := Current(lines)
	lines = slices.Clone(lines)
	SortLines(lines)
	for _, l := range slices.Backward(lines) {
		if l.Line == current.Line || l.Source == LineImport || l.Unconfirmed() {
			continue
		}
		if t := timelineOf(l.Line, snaps); len(t) > 0 {
			all = append(all, t)
		}
	}
	return all
}

func timelineOf(line string, snaps []Snapshot) (t Timeline) {
	for _, s := range snaps {
		if s.Committed && !s.Failed() && s.Line == line {
			t = append(t, s)
		}
	}
	slices.SortFunc(t, func(a, b Snapshot) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), a.Time.Compare(b.Time))
	})
	return t
}

// FirstWith returns the index of the first backup that was taken at the revision or later, or len(t). If a backup
// contains the state of the revision, this one does: later ones were compacted at least as far.
func (t Timeline) FirstWith(revision int64) int {
	i, _ := slices.BinarySearchFunc(t, revision, func(s Snapshot, r int64) int { return cmp.Compare(s.Revision, r) })
	return i
}

// FirstAfter returns the index of the first backup that was taken after a time, or len(t).
func (t Timeline) FirstAfter(at time.Time) int {
	i := slices.IndexFunc(t, func(s Snapshot) bool { return s.Time.After(at) })
	if i < 0 {
		return len(t)
	}
	return i
}

// Choice is the state that a person has named.
type Choice struct {
	Backup   Snapshot
	Revision int64  // of the state, at most that of Backup
	Note     string // describes the choice for a person; can be empty
	Past     *Past  // nil if the state is the whole backup
}

// Past is a revision that a backup contains in its history.
type Past struct {
	Revision int64
	Backup   Snapshot
	Manifest Manifest  // of Backup
	Earlier  *Snapshot // the last good backup before the revision, or nil
	// Time is a time when the state was still complete: later changes may be missing. It is zero if unknown.
	Time time.Time
}

// Choose returns the state that ref names. ref is what [Find] reads. Unlike Find, Choose also finds states in the
// history of later backups: exactly the revision, or the last known one before the moment. If no backup's history
// contains it, the state is the last backup before it, as with Find. read reads a manifest.
func Choose(lines []Line, snaps []Snapshot, ref string, now time.Time, read func(Snapshot) (Manifest, error)) (Choice,
	error) {
	backup, note, err := Find(lines, snaps, ref, now)
	whole := Choice{Backup: backup, Revision: backup.Revision, Note: note}
	if err != nil && !errors.Is(err, ErrNothingToRestore) {
		return Choice{}, err
	}
	if revision, parseErr := strconv.ParseInt(ref, 10, 64); parseErr == nil {
		return whole.atRevision(Timelines(lines, snaps), revision, err, read)
	}
	if moment, parseErr := ParseMoment(ref, now); parseErr == nil {
		return whole.atMoment(Timelines(lines, snaps), moment, err, read)
	}
	return whole, err
}

// atRevision returns exactly the revision if a backup contains it, otherwise c and err, the result of [Find].
func (c Choice) atRevision(timelines []Timeline, revision int64, err error,
	read func(Snapshot) (Manifest, error)) (Choice, error) {
	if err == nil && c.Revision == revision {
		return c, nil
	}
	for i, t := range timelines {
		if i > 0 && err == nil { // the current line has reached the revision
			break
		}
		if found, findErr := t.findRevision(revision, read); findErr != nil || found != nil {
			return found.orEmpty().ofEarlier(i > 0), findErr
		}
	}
	return c, err
}

// atMoment returns the last known state before the moment, if a later backup contains it, otherwise c and err, the
// result of [Find].
func (c Choice) atMoment(timelines []Timeline, at time.Time, err error,
	read func(Snapshot) (Manifest, error)) (Choice, error) {
	for i, t := range timelines {
		if i > 0 && err == nil && t[0].Line != c.Backup.Line {
			continue
		}
		found, readErr := t.findMoment(at, read)
		if found != nil {
			return found.ofEarlier(i > 0), nil
		}
		if readErr != nil {
			c.Note = joinNotes(c.Note, readErr.Error())
		}
	}
	return c, err
}

func (c *Choice) orEmpty() Choice {
	if c == nil {
		return Choice{}
	}
	return *c
}

// ofEarlier adds a note if the state is of an earlier line.
func (c Choice) ofEarlier(earlier bool) Choice {
	if earlier && c.Backup.ID != "" {
		c.Note = joinNotes(c.Note, fmt.Sprintf("it is from before the last restore or rebuild, in line %s", c.Backup.Line))
	}
	return c
}

// findRevision returns nil if no backup contains the revision, and if a backup of the current line was taken at it.
func (t Timeline) findRevision(revision int64, read func(Snapshot) (Manifest, error)) (*Choice, error) {
	i := t.FirstWith(revision)
	if revision < 1 || i == len(t) {
		return nil, nil
	}
	if t[i].Revision == revision {
		return &Choice{Backup: t[i], Revision: revision}, nil
	}
	m, err := read(t[i])
	if err != nil {
		return nil, fmt.Errorf("read the manifest of backup %s, which can contain revision %d: %w; "+
			"name another backup by its ID", t[i].ID, revision, err)
	}
	if revision < m.CompactRevision {
		return nil, nil
	}
	p := t.past(i, m, revision)
	return &Choice{Backup: t[i], Revision: revision, Note: p.describe(), Past: p}, nil
}

// findMoment returns nil if no backup's history contains a later state before the moment than the backup before it.
func (t Timeline) findMoment(at time.Time, read func(Snapshot) (Manifest, error)) (*Choice, error) {
	i := t.FirstAfter(at)
	if i == len(t) {
		return nil, nil
	}
	m, err := t.ReadAround(i, at, read)
	if err != nil {
		return nil, fmt.Errorf("backup %s may contain a later state, but its manifest cannot be read: %w", t[i].ID, err)
	}
	before, after := m.Moments.Around(at)
	if before.Revision < max(1, m.CompactRevision) || i > 0 && before.Revision <= t[i-1].Revision {
		return nil, nil
	}
	if after.Time.IsZero() {
		after = Moment{t[i].Time, t[i].Revision}
	}
	c := &Choice{Backup: t[i], Revision: before.Revision, Note: describeMoment(at, before, after)}
	if before.Revision < t[i].Revision {
		c.Past = t.past(i, m, before.Revision)
		c.Note = joinNotes(c.Note, "from the history of the backup")
	}
	return c, nil
}

// Limits of the search for moments in later backups.
const (
	preciseEnough = 30 * time.Second
	laterBackups  = 3
)

// ReadAround returns the manifest of backup i. If its moments around a time are far apart, ReadAround adds those of the
// next backups, because a backup that a person takes does not have what serve has seen.
func (t Timeline) ReadAround(i int, at time.Time, read func(Snapshot) (Manifest, error)) (Manifest, error) {
	m, err := read(t[i])
	if err != nil {
		return m, err
	}
	for _, s := range t[i+1 : min(len(t), i+1+laterBackups)] {
		before, after := m.Moments.Around(at)
		if at.Sub(before.Time) <= preciseEnough || before.Revision > 0 && before.Revision == after.Revision {
			break
		}
		if later, err := read(s); err == nil { // without it, the result is only less precise
			m.Moments = m.Moments.Join(later.Moments, 1, t[i].Revision)
		}
	}
	return m, nil
}

// past returns a revision in the history of backup i, which has the manifest m.
func (t Timeline) past(i int, m Manifest, revision int64) *Past {
	p := &Past{Revision: revision, Backup: t[i], Manifest: m}
	if i > 0 {
		p.Earlier, p.Time = &t[i-1], t[i-1].Time
	}
	if complete, _ := m.Moments.Written(revision + 1); complete.After(p.Time) {
		p.Time = complete
	}
	return p
}

// Written returns the times between which the revision was written. They are zero if unknown.
func (p *Past) Written() (after, before time.Time) {
	after, before = p.Manifest.Moments.Written(p.Revision)
	if before.IsZero() {
		before = p.Backup.Time
	}
	if p.Earlier != nil && p.Earlier.Time.After(after) {
		after = p.Earlier.Time
	}
	return after, before
}

func (p *Past) describe() string {
	after, before := p.Written()
	written := "before " + before.UTC().Format(time.RFC3339)
	if !after.IsZero() {
		written = fmt.Sprintf("between %s and %s", after.UTC().Format(time.RFC3339), before.UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("exactly revision %d, written %s", p.Revision, written)
}

// describeMoment describes how exact the state before a moment is.
func describeMoment(at time.Time, before, after Moment) string {
	between := fmt.Sprintf("between %s and %s", before.Time.Format(time.RFC3339), after.Time.UTC().Format(time.RFC3339))
	if before.Revision == after.Revision {
		return fmt.Sprintf("exactly the state at %s: nothing was written %s", at.UTC().Format(time.RFC3339), between)
	}
	return fmt.Sprintf("revision %d, %s before the moment asked for: %s, the cluster went on to revision %d",
		before.Revision, Age(at.Sub(before.Time)), between, after.Revision)
}
