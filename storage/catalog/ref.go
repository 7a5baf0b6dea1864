package catalog

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/setting"
)

// ErrNothingToRestore means that no backup matches.
var ErrNothingToRestore = errors.New("nothing to restore from")

// ErrReference means that a reference for [Find] is invalid, too short or ambiguous.
var ErrReference = errors.New("no reference to one backup")

// badReference is an ErrReference with its reason.
type badReference struct{ error }

func (badReference) Is(target error) bool { return target == ErrReference }

func (e badReference) Unwrap() error { return e.error }

func badReferencef(format string, args ...any) error {
	return badReference{fmt.Errorf(format, args...)}
}

// minPrefix is the smallest accepted part of an id.
const minPrefix = 4

// Age returns a duration with at most two units, rounded down: 2d3h, 5h4m, 10m, 7s.
func Age(d time.Duration) string {
	if d < 0 {
		return "-" + Age(-d)
	}
	units := []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}, {time.Second, "s"}}
	for i, u := range units {
		if d < u.size && i < len(units)-1 {
			continue
		}
		text := strconv.FormatInt(int64(d/u.size), 10) + u.name
		if i+1 < len(units) {
			if rest := d % u.size / units[i+1].size; rest > 0 {
				text += strconv.FormatInt(int64(rest), 10) + units[i+1].name
			}
		}
		return text
	}
	return "0s"
}

// ParseMoment parses a moment: RFC 3339 with its zone, or a duration ago, such as "2h ago" and "3d ago".
func ParseMoment(s string, now time.Time) (time.Time, error) {
	if ago, ok := strings.CutSuffix(strings.TrimSpace(s), "ago"); ok {
		d, err := setting.ParseDuration(strings.TrimSpace(ago))
		if err != nil {
			return time.Time{}, err
		}
		return now.Add(-d), nil
	}
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return time.Time{}, fmt.Errorf("moment %q: write RFC 3339 with its zone, such as 2026-11-22T05:55:00Z, or for "+
			"instance \"2h ago\"", s)
	}
	return t, nil
}

// Find returns the committed backup that ref selects. ref is
//
//   - "latest": the newest of the current line,
//   - an id of a backup, or a prefix of at least four characters that no other has,
//   - an id of a line or such a prefix: the newest of that line,
//   - digits alone, a revision: the last at or below it in the current line,
//   - a moment (see [ParseMoment]): the last at or before it in the current line; if that line is younger than the
//     moment, in any other but imports. A moment that a step of the clock has made ambiguous is an [ErrReference].
//
// The newest backup is the one with the highest revision. Backups that failed their verification are skipped, unless
// ref is the backup's own id. note describes the choice for a person, such as skipped backups, and may be empty. If no
// backup matches, the error is [ErrNothingToRestore].
func Find(lines []Line, snaps []Snapshot, ref string, now time.Time) (found Snapshot, note string, err error) {
	return finder{now: now}.find(lines, snaps, ref)
}

// FindAny is [Find], but includes backups that failed their verification.
func FindAny(lines []Line, snaps []Snapshot, ref string, now time.Time) (found Snapshot, note string, err error) {
	return finder{now: now, any: true}.find(lines, snaps, ref)
}

func (f finder) find(lines []Line, snaps []Snapshot, ref string) (found Snapshot, note string, err error) {
	f.lines, f.imports = lines, map[string]bool{}
	if current, ok := Current(lines); ok {
		f.current = current.Line
	}
	for _, l := range lines {
		f.imports[l.Line] = l.Source == LineImport || l.Unconfirmed()
	}
	for _, s := range snaps {
		if s.Committed {
			f.snaps = append(f.snaps, s)
		}
	}
	slices.SortFunc(f.snaps, newestFirst)
	switch {
	case ref == "":
		return Snapshot{}, "", badReferencef("no backup was named: write latest, an id, a revision or a moment")
	case ref == "latest":
		return f.latest()
	case strings.Trim(ref, "0123456789") == "":
		return f.revision(ref)
	case ref[0] == byte(KindBackup) && strings.Trim(ref[1:], alphabet) == "":
		return f.id(ref)
	case ref[0] == byte(KindLine) && strings.Trim(ref[1:], alphabet) == "":
		return f.line(ref)
	}
	return f.moment(ref)
}

// finder contains the possible backups, highest revision first.
type finder struct {
	now     time.Time
	any     bool // failed ones too
	current string
	lines   []Line
	imports map[string]bool
	snaps   []Snapshot
}

// pick returns the first backup that fits and did not fail its verification, and a note about skipped ones.
func (f finder) pick(fits func(Snapshot) bool) (found Snapshot, note string, ok bool) {
	failed := 0
	for _, s := range f.snaps {
		switch {
		case !fits(s), HistoryOf(f.lines, s) != s.Line:
		case s.Failed() && !f.any:
			failed++
			note = fmt.Sprintf("%s was passed over: it failed its verification", s.ID)
			if failed > 1 {
				note = fmt.Sprintf("%d newer backups were passed over: they failed their verification", failed)
			}
		default:
			return s, note, true
		}
	}
	return Snapshot{}, note, false
}

func notFoundf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrNothingToRestore, fmt.Sprintf(format, args...))
}

// reasonSuffix returns the reason why nothing was found.
func reasonSuffix(note string) string {
	if note == "" {
		return ""
	}
	return " (" + note + ")"
}

// newest returns the result of [Newest] as it is listed. A current line counts also if only its key could be read.
func (f finder) newest() (Snapshot, bool) {
	marked := slices.Clone(f.snaps)
	Mark(marked, f.lines)
	for i := range marked {
		marked[i].Current = marked[i].Line == f.current
		if f.any {
			marked[i].FailedAt = time.Time{}
		}
	}
	newest, ok := Newest(marked)
	if !ok {
		return Snapshot{}, false
	}
	return f.snaps[slices.IndexFunc(marked, func(s Snapshot) bool { return newestFirst(s, newest) == 0 })], true
}

// latest returns the result of [Newest], and describes the backups that were passed over.
func (f finder) latest() (Snapshot, string, error) {
	s, ok := f.newest()
	_, note, _ := f.pick(func(s Snapshot) bool { return s.Line == f.current })
	if ok && s.Line == f.current {
		return s, note, nil
	}
	f.byTime()
	_, other, _ := f.pick(func(s Snapshot) bool { return s.Line != f.current && !f.imports[s.Line] })
	if !ok {
		why := reasonSuffix(joinNotes(note, other))
		if s, _, ok := f.pick(func(s Snapshot) bool { return f.imports[s.Line] }); ok {
			if full, _, ok := f.pick(func(s Snapshot) bool {
				return !slices.ContainsFunc(f.lines, func(l Line) bool { return l.Line == s.Line && l.Empty })
			}); ok {
				s = full
			}
			return Snapshot{}, "", notFoundf("the only good backups of this cluster are imported ones, or of a line that "+
				"nobody has confirmed%s; name one, such as %s", why, s.ID)
		}
		return Snapshot{}, "", notFoundf("there is no good backup of this cluster%s", why)
	}
	which := fmt.Sprintf("the current line %s has no good backup: this one is of line %s", f.current, s.Line)
	if f.current == "" {
		which = fmt.Sprintf("no line is known to be current: this is the youngest, of line %s", s.Line)
	}
	return s, joinNotes(which, note, other), nil
}

func (f *finder) byTime() {
	f.snaps = slices.Clone(f.snaps)
	slices.SortStableFunc(f.snaps, func(a, b Snapshot) int { return b.Time.Compare(a.Time) })
}

func joinNotes(notes ...string) string {
	return strings.Join(slices.DeleteFunc(notes, func(s string) bool { return s == "" }), "; ")
}

func (f finder) revision(ref string) (Snapshot, string, error) {
	revision, err := strconv.ParseInt(ref, 10, 64)
	if err != nil {
		return Snapshot{}, "", badReferencef("revision %s: too large", ref)
	}
	s, note, ok := f.pick(func(s Snapshot) bool { return s.Line == f.current && s.Revision <= revision })
	if !ok {
		for _, s := range slices.Backward(f.snaps) { // the lowest revision first
			if s.Line != f.current && !f.imports[s.Line] && !s.Failed() && s.Revision >= revision {
				note = joinNotes(note, fmt.Sprintf("backup %s of the earlier line %s was taken at revision "+
					"%d: name it by its ID", s.ID, s.Line, s.Revision))
				break
			}
		}
		return Snapshot{}, "", notFoundf("no good backup of line %s is at or below revision %d%s", f.current, revision,
			reasonSuffix(note))
	}
	if off := revision - s.Revision; off > 0 {
		note = joinNotes(fmt.Sprintf("it is %d revisions before the one asked for", off), note)
	}
	return s, note, nil
}

func (f finder) id(ref string) (Snapshot, string, error) {
	if len(ref) < minPrefix {
		return Snapshot{}, "", badReferencef("id %s: at least %d characters are needed", ref, minPrefix)
	}
	var match []Snapshot
	for _, s := range f.snaps {
		if strings.HasPrefix(s.ID, ref) {
			match = append(match, s)
		}
	}
	switch len(match) {
	case 0:
		return Snapshot{}, "", notFoundf("no backup has an id that begins with %s", ref)
	case 1:
		note := ""
		if match[0].Failed() {
			note = "its verification failed at " + match[0].FailedAt.UTC().Format(time.RFC3339)
		}
		return match[0], note, nil
	}
	return Snapshot{}, "", badReferencef("id %s is not unique: %s and %s begin with it; give more of it", ref,
		match[0].ID,
		match[1].ID)
}

func (f finder) line(ref string) (Snapshot, string, error) {
	if len(ref) < minPrefix {
		return Snapshot{}, "", badReferencef("id %s: at least %d characters are needed", ref, minPrefix)
	}
	line := ""
	for _, s := range f.snaps {
		if !strings.HasPrefix(s.Line, ref) {
			continue
		}
		if line != "" && line != s.Line {
			return Snapshot{}, "", badReferencef("id %s is not unique: lines %s and %s begin with it; give more of it",
				ref,
				line, s.Line)
		}
		line = s.Line
	}
	s, note, ok := f.pick(func(s Snapshot) bool { return s.Line == line })
	if !ok {
		return Snapshot{}, "", notFoundf("no good backup is of a line that begins with %s%s", ref, reasonSuffix(note))
	}
	return s, note, nil
}

// describeOldestAfter returns the time of the oldest backup if that is after a moment, or "". It needs [finder.byTime].
func (f finder) describeOldestAfter(moment time.Time) string {
	if n := len(f.snaps); n > 0 && f.snaps[n-1].Time.After(moment) {
		return "the oldest backup is of " + f.snaps[n-1].Time.UTC().Format(time.RFC3339)
	}
	return ""
}

func (f finder) moment(ref string) (Snapshot, string, error) {
	moment, err := ParseMoment(ref, f.now)
	if err != nil {
		return Snapshot{}, "", badReferencef("backup %q: neither latest, an id, a revision nor a moment: %w", ref, err)
	}
	before := func(s Snapshot) bool { return !s.Time.After(moment) }
	f.byTime()
	s, note, ok := f.pick(func(s Snapshot) bool { return s.Line == f.current && before(s) })
	if !ok {
		var other string
		s, other, ok = f.pick(func(s Snapshot) bool { return !f.imports[s.Line] && before(s) })
		if !ok {
			return Snapshot{}, "", notFoundf("no good backup is at or before %s%s", moment.UTC().Format(time.RFC3339),
				reasonSuffix(joinNotes(note, f.describeOldestAfter(moment))))
		}
		note = joinNotes(fmt.Sprintf("it is from before the last restore or rebuild, in line %s", s.Line), other)
	}

	t := timelineOf(s.Line, f.snaps).Beside(s)
	r := t.Moments().Read(moment, f.now)
	isSetBack := func(o Snapshot) bool { return o.Revision > s.Revision && IsFuture(s.Time, o.Time) }
	if r.Late.Revision > s.Revision && slices.ContainsFunc(t, isSetBack) {
		s = t[t.FirstWith(r.Late.Revision)]
	}
	if r.IsAmbiguous() {
		earlier := t[max(0, t.FirstWith(r.Early.Revision+1)-1)]
		return Snapshot{}, "", badReferencef("%s can mean more than one backup, because higher revisions have "+
			"earlier times, as after a step of the clock: name %s with revision %d, or %s with revision %d",
			moment.UTC().Format(time.RFC3339), earlier.ID, earlier.Revision, s.ID, s.Revision)
	}
	return s, joinNotes(fmt.Sprintf("taken %s before the moment asked for", Age(moment.Sub(s.Time))), note), nil
}
