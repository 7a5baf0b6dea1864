package state

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// clockForms are the forms of times that people type and that requorum prints. Times without a zone are in the zone of
// this machine.
var clockForms = []string{
	"2006-01-02 15:04", "2006-01-02 15:04:05", "2006-01-02T15:04", "2006-01-02T15:04:05",
	"2006-01-02 15:04Z07:00", "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04 -0700", "2006-01-02 15:04:05 -0700",
	"2006-01-02 15:04 UTC", "2006-01-02 15:04:05 UTC",
}

// spokenUnits matches a unit of time that is written as a word.
var spokenUnits = regexp.MustCompile(`(?i)\s*(s|m|h|d|w)(?:ec(?:ond)?s?|in(?:ute)?s?|ours?|rs?|ays?|eeks?)?\b\s*`)

// ParseTime reads a moment: what [catalog.ParseMoment] reads, "2026-11-22 05:55", "15:10" for the last time that the
// clock showed it, "yesterday", "1 hour ago" and "20m". A moment without a zone is in the zone of now.
func ParseTime(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if t, err := catalog.ParseMoment(text, now); err == nil {
		return t, nil
	}
	if strings.EqualFold(text, "yesterday") {
		return now.AddDate(0, 0, -1), nil
	}
	for _, form := range clockForms {
		if t, err := time.ParseInLocation(form, text, now.Location()); err == nil {
			if strings.HasSuffix(form, "UTC") {
				t = time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), 0, time.UTC)
			}
			return t, nil
		}
	}
	if t, err := time.Parse("15:04", text); err == nil {
		at := time.Date(now.Year(), now.Month(), now.Day(), t.Hour(), t.Minute(), 0, 0, now.Location())
		if at.After(now) {
			at = at.AddDate(0, 0, -1)
		}
		return at, nil
	}
	if d, err := ParseDuration(strings.TrimSuffix(text, "ago")); err == nil {
		return now.Add(-d), nil
	}
	return time.Time{}, fmt.Errorf("%q is no moment: write for instance \"2h ago\", \"15:10\", \"2026-11-22 "+
		"05:55\" or 2026-11-22T05:55:00Z", text)
}

// ParseDuration reads a duration: what [catalog.ParseDuration] reads, and units as words, such as "2 hours".
func ParseDuration(text string) (time.Duration, error) {
	return catalog.ParseDuration(spokenUnits.ReplaceAllStringFunc(strings.TrimSpace(text), func(unit string) string {
		return strings.ToLower(strings.TrimSpace(unit)[:1])
	}))
}

// A Ref is what a person names with --at. It has a Moment, or a Name, a Revision or both.
type Ref struct {
	Name     string // "latest", or the first characters of the ID of a backup or a line
	Revision int64  // with a Name: in the history of this backup
	Moment   time.Time
}

const latest = "latest"

// refForm matches every Ref except moments.
var refForm = regexp.MustCompile(`^(?:(latest|[bl][0-9a-z]*)|(?:(b[0-9a-z]+)@)?([0-9]+))?$`)

// ParseRef reads "latest", an ID, a revision, ID@REVISION, or a moment as [ParseTime] does. Empty means "latest". The
// error is a [catalog.ErrReference].
func ParseRef(text string, now time.Time) (Ref, error) {
	parts := refForm.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil {
		at, err := ParseTime(text, now)
		if err != nil {
			return Ref{}, badRef("%v. A backup can also be named by its id or a revision", err)
		}
		return Ref{Moment: at}, nil
	}
	if parts[3] == "" {
		return Ref{Name: cmp.Or(parts[1], latest)}, nil
	}
	revision, err := strconv.ParseInt(parts[3], 10, 64)
	if err != nil {
		return Ref{}, badRef("revision %s: too large", parts[3])
	}
	if revision == 0 && parts[2] != "" {
		return Ref{}, badRef("%s: the first revision is 1", text)
	}
	return Ref{Name: parts[2], Revision: revision}, nil
}

// String returns the form that [catalog.Find] reads.
func (r Ref) String() string {
	if !r.Moment.IsZero() {
		return r.Moment.Format(time.RFC3339Nano)
	}
	return cmp.Or(r.Name, strconv.FormatInt(r.Revision, 10))
}

// clockSkew is how far the clocks of two machines, or two readings of a clock in one command, may differ.
const clockSkew = time.Minute

// IsRelative reports whether text is a moment that moves with the clock, such as "2h ago" or "15:10".
func IsRelative(text string, now time.Time) bool {
	early, _ := ParseRef(text, now)
	late, _ := ParseRef(text, now.AddDate(0, 0, 2))
	return !early.Moment.Equal(late.Moment)
}

// Repeats reports whether text asks for the same as earlier did at the time then. Earlier versions have stored a
// relative moment as the time that it meant shortly before then.
func Repeats(text, earlier string, then time.Time) bool {
	a, _ := ParseRef(text, then)
	b, _ := ParseRef(earlier, then)
	if a.Moment.IsZero() || b.Moment.IsZero() {
		return text == earlier
	}
	late := a.Moment.Sub(b.Moment)
	return late == 0 || late > 0 && late < clockSkew && IsRelative(text, then) && !IsRelative(earlier, then)
}

// refError is a [catalog.ErrReference] with its reason.
type refError string

func (e refError) Error() string      { return string(e) }
func (refError) Is(target error) bool { return target == catalog.ErrReference }

func badRef(format string, args ...any) error { return refError(fmt.Sprintf(format, args...)) }
