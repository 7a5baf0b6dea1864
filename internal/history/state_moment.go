package history

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/storage/catalog"
)

// timeForm splits a time in upper case into its day, its time of day and its zone. Each can be missing.
var timeForm = regexp.MustCompile(`^(?:(\d{4}-\d\d-\d\d|TODAY|YESTERDAY|[A-Z]{3} \d\d?)(?:[ T]|$))?` +
	`(\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?)? ?(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?)?$`)

// dateLayouts are the default formats of date(1) in the C locale and in English ones.
var dateLayouts = []string{time.UnixDate, "Mon Jan 2 03:04:05 PM MST 2006", "Mon 2 Jan 15:04:05 MST 2006",
	"Mon 2 Jan 2006 03:04:05 PM MST", "Mon 2 Jan 2006 15:04:05 MST"}

// ParseTime reads a moment as people type it, and as requorum, PostgreSQL, Patroni and journalctl print it; see
// docs/reference/states.md. A moment without a zone is in the zone of now. It is an error if daylight saving skips or
// repeats it.
func ParseTime(text string, now time.Time) (time.Time, error) {
	text = strings.Join(strings.Fields(text), " ")
	if t, err := catalog.ParseMoment(text, now); err == nil {
		return t, nil
	}
	if d, err := setting.ParseDuration(text); err == nil {
		return now.Add(-d), nil
	}
	switch strings.ToLower(text) {
	case "now":
		return now, nil
	case "yesterday":
		return now.AddDate(0, 0, -1), nil
	}
	for _, layout := range dateLayouts {
		t, err := time.ParseInLocation(layout, text, now.Location())
		if err != nil || t.Year() <= 1 {
			continue
		}
		if name, _ := t.Zone(); t.Location() != now.Location() && name != "UTC" && name != "GMT" {
			return time.Time{}, fmt.Errorf("%q: %s is not the zone of this machine: use date -u", text, name)
		}
		return t, nil
	}
	wall, zone, ok := parseWallClock(strings.ToUpper(text), now)
	if !ok {
		return time.Time{}, fmt.Errorf(`cannot read %q as a time: write it like "2h ago", "15:10", "yesterday 15:10" `+
			`or "2026-11-22 15:10:30+01"`, text)
	}
	const form = "2006-01-02 15:04:05.999999999-07:00"
	before := withOffsetAt(wall, wall.AddDate(0, 0, -1).In(zone))
	after := withOffsetAt(wall, wall.AddDate(0, 0, 1).In(zone))
	exists := func(t time.Time) bool { return wallClock(t.In(zone)).Equal(wall) }
	switch {
	case !before.Equal(after) && exists(before) == exists(after):
		return time.Time{}, fmt.Errorf("%q is ambiguous, because the clocks were changed at that time: write %q or %q",
			text, before.Format(form), after.Format(form))
	case exists(before):
		return before.In(zone), nil
	}
	return after.In(zone), nil
}

// parseWallClock returns the day and the time of day in a text, as [wallClock] does, and their zone.
func parseWallClock(text string, now time.Time) (wall time.Time, zone *time.Location, ok bool) {
	parts := timeForm.FindStringSubmatch(text)
	if parts == nil {
		return wall, nil, false
	}
	day, hour, offset := parts[1], parts[2], parts[3]
	date, isDate := parseAny(day, time.DateOnly)
	clock, ok := parseAny(cmp.Or(hour, "00:00"), "15:04", time.TimeOnly)
	if !ok || hour == "" && !isDate {
		return wall, nil, false
	}
	switch offset {
	case "":
	case "Z", "UTC", "GMT":
		now = now.UTC()
	default:
		t, ok := parseAny(offset, "-07", "-0700", "-07:00")
		if !ok || !isDate || hour == "" { // "10:00-11:00" is a period
			return wall, nil, false
		}
		now = now.In(t.Location())
	}
	present := wallClock(now)
	on := func(year int, month time.Month, day int) time.Time {
		return time.Date(year, month, day, clock.Hour(), clock.Minute(), clock.Second(), clock.Nanosecond(), time.UTC)
	}
	switch wall = on(present.Date()); {
	case isDate:
		wall = on(date.Date())
	case day == "YESTERDAY", day == "" && catalog.IsFuture(wall, present):
		wall = wall.AddDate(0, 0, -1)
	case day != "" && day != "TODAY":
		// A log from a zone ahead of ours must give a time in the future, which is rejected, and not one of last year.
		limit := present.AddDate(0, 1, 0)
		date, ok = parseAny(day, "Jan 2")
		if wall = on(limit.Year(), date.Month(), date.Day()); wall.After(limit) {
			wall = on(limit.Year()-1, date.Month(), date.Day())
		}
		ok = ok && wall.Day() == date.Day() // not every year has Feb 29
	}
	return wall, now.Location(), ok && wall.Year() > 1 // the zero time would mean that no moment was named
}

// parseAny reads a text with the first layout that fits.
func parseAny(text string, layouts ...string) (time.Time, bool) {
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, time.UTC); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// wallClock returns the time in UTC that has the same day and time of day as t has in its zone.
func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// withOffsetAt is the reverse of [wallClock], with the offset from UTC that other has.
func withOffsetAt(wall, other time.Time) time.Time {
	_, offset := other.Zone()
	return wall.Add(-time.Duration(offset) * time.Second).In(time.FixedZone("", offset))
}
