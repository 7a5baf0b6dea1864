package schedules

import (
	"strings"
	"testing"
	"time"
)

func at(t *testing.T, s string) time.Time {
	t.Helper()
	v, err := time.Parse(time.RFC3339, s)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// Next with time zones and daylight saving. After a wrong result, a backup would be missing when the operator expects
// it.
func TestNext(t *testing.T) {
	const (
		halfPastTwo   = "CRON_TZ=Europe/Berlin 30 2 * * *"
		halfPastThree = "CRON_TZ=Europe/Berlin 30 3 * * *"
		everyHour     = "CRON_TZ=Europe/Berlin 30 * * * *"
	)
	for _, c := range []struct {
		name, after, want string
		specs             []string
	}{
		{"hourly on the hour", "2026-11-22T08:16:00Z", "2026-11-22T09:00:00Z", []string{"0 * * * *"}},
		{"a time in another zone", "2026-11-22T10:16:00+02:00", "2026-11-22T09:00:00Z", []string{"0 * * * *"}},
		{"first day of each quarter", "2026-11-22T08:16:00Z", "2027-01-01T09:00:00Z", []string{"0 9 1 */3 *"}},
		{"the earliest of several", "2026-11-22T08:16:00Z", "2026-11-22T08:30:00Z",
			[]string{"0 * * * *", "30 8 * * *"}},
		{"every", "2026-11-22T08:16:00Z", "2026-11-22T08:17:30Z", []string{"@every 90s"}},
		{"a zone in summer", "2026-07-01T00:00:00Z", "2026-07-01T01:30:00Z", []string{halfPastThree}},
		{"a zone in winter", "2026-12-01T00:00:00Z", "2026-12-01T02:30:00Z", []string{halfPastThree}},
		// Clocks in Berlin change from 02:00 to 03:00 on 2026-03-29, and from 03:00 to 02:00 on 2026-10-25, both at
		// 01:00 UTC.
		{"a missing time moves to the change", "2026-03-28T12:00:00Z", "2026-03-29T01:00:00Z", []string{halfPastTwo}},
		{"and comes only once", "2026-03-29T01:00:00Z", "2026-03-30T00:30:00Z", []string{halfPastTwo}},
		{"two missing times", "2026-03-28T12:00:00Z", "2026-03-29T01:00:00Z",
			[]string{"CRON_TZ=Europe/Berlin 15,45 2 29 3 *"}},
		{"a time after the change", "2026-03-28T12:00:00Z", "2026-03-29T01:30:00Z", []string{halfPastThree}},
		{"every hour over the change", "2026-03-29T00:30:00Z", "2026-03-29T01:30:00Z", []string{everyHour}},
		{"a repeated time: first", "2026-10-24T12:00:00Z", "2026-10-25T00:30:00Z", []string{halfPastTwo}},
		{"a repeated time: second", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z", []string{halfPastTwo}},
		{"every hour in the repeated hour", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z", []string{everyHour}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := Parse(c.specs...)
			if err != nil {
				t.Fatal(err)
			}
			if got := s.Next(at(t, c.after)); !got.Equal(at(t, c.want)) || got.Location() != time.UTC {
				t.Errorf("after %s: next %s, want %s in UTC", c.after, got, c.want)
			}
		})
	}
}

func TestParseErrors(t *testing.T) {
	for spec, want := range map[string]string{
		"":                    "is empty",
		"0 * * *":             "expected exactly 5 fields",
		"61 * * * *":          "above maximum",
		"CRON_TZ=Nowhere/X 0": "Nowhere/X",
		"CRON_TZ=UTC":         "no schedule after the time zone",
		"0 0 30 2 *":          "never comes",
		"@every soon":         "soon",
		"@every -5m":          "shorter than a second",
	} {
		if _, err := Parse("@daily", spec); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q in it", spec, err, want)
		}
	}
	_, err := Parse("bad one", "bad two")
	if err == nil || !strings.Contains(err.Error(), "bad one") || !strings.Contains(err.Error(), "bad two") {
		t.Errorf("got %v, want both invalid expressions in the error", err)
	}
}

// After a wrong result of Previous, a run would be repeated or missing.
func TestPrevious(t *testing.T) {
	for _, c := range []struct {
		at, want string
		specs    []string
	}{
		{"2026-11-22T08:16:00Z", "2026-11-22T08:00:00Z", []string{"0 * * * *"}},
		{"2026-11-22T08:00:00Z", "2026-11-22T08:00:00Z", []string{"0 * * * *"}},
		{"2026-11-22T08:16:30Z", "2026-11-22T08:16:00Z", []string{"* * * * *"}},
		{"2026-11-22T08:16:00Z", "2026-10-01T09:00:00Z", []string{"0 9 1 */3 *"}},
		{"2026-11-22T08:16:00Z", "2024-02-29T00:00:00Z", []string{"0 0 29 2 *"}},
		{"2026-11-22T08:16:00Z", "2026-11-22T08:14:30Z", []string{"@every 90s"}},
		{"2026-11-22T08:16:00Z", "2026-11-22T08:14:30Z", []string{"0 8 * * *", "@every 90s"}},
		{"2026-03-29T06:00:00Z", "2026-03-29T01:00:00Z", []string{"CRON_TZ=Europe/Berlin 30 2 * * *"}},
	} {
		s, err := Parse(c.specs...)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Previous(at(t, c.at)); !got.Equal(at(t, c.want)) {
			t.Errorf("%s at %s: previous %s, want %s", s, c.at, got, c.want)
		}
	}
	if got := (Schedule{}).Previous(at(t, "2026-11-22T08:16:00Z")); !got.IsZero() {
		t.Errorf("the zero Schedule was due at %s", got)
	}
}

// Due determines which missed runs are made up for.
func TestDue(t *testing.T) {
	hourly := mustParse(t, "0 * * * *")
	now := at(t, "2026-11-22T08:16:00Z")
	const offset = 20 * time.Second
	for _, c := range []struct {
		name string
		last time.Time
		want string
	}{
		{"the last run is recorded", at(t, "2026-11-22T08:00:20Z"), "2026-11-22T09:00:20Z"},
		{"five runs are missing", at(t, "2026-11-22T03:00:20Z"), "2026-11-22T08:00:20Z"},
		{"no run is recorded", time.Time{}, "2026-11-22T08:00:20Z"},
		{"the last run is in the future", at(t, "2026-11-22T17:00:00Z"), "2026-11-22T09:00:20Z"},
	} {
		if got := hourly.Due(c.last, now, offset); !got.Equal(at(t, c.want)) {
			t.Errorf("%s: due %s, want %s", c.name, got, c.want)
		}
	}
	if got := (Schedule{}).Due(time.Time{}, now, offset); !got.IsZero() {
		t.Errorf("the zero Schedule is due at %s", got)
	}
}

// A hundred clusters with the same schedule start at different times, and each always with the same offset.
func TestOffsetSpreads(t *testing.T) {
	s := mustParse(t, "*/5 * * * *")
	now := at(t, "2026-11-22T08:16:00Z")
	seconds := map[int]int{}
	for i := range 100 {
		key := string(rune('a'+i%26)) + string(rune('a'+i/26))
		o := s.Offset(key, time.Minute, now)
		if o < 0 || o >= 30*time.Second {
			t.Fatalf("offset %s, want less than a tenth of five minutes", o)
		}
		if again := s.Offset(key, time.Minute, now.Add(77*time.Hour)); again != o {
			t.Fatalf("the offset of %s changed from %s to %s", key, o, again)
		}
		seconds[int(o.Seconds())]++
	}
	if len(seconds) < 20 {
		t.Errorf("100 clusters start in only %d different seconds of 30: %v", len(seconds), seconds)
	}
	if o := s.Offset("a", 0, now); o != 0 {
		t.Errorf("offset %s without jitter", o)
	}
}

// A weekly and a daily schedule are due once on each of their days, at their hour, wherever and however clocks change.
func TestEveryDayInAZone(t *testing.T) {
	for _, zone := range []string{"Asia/Beirut", "Australia/Lord_Howe", "America/Santiago", "Europe/Berlin", "Local"} {
		location, err := time.LoadLocation(zone)
		if err != nil {
			t.Fatal(err)
		}
		for spec, days := range map[string]int{"0 12 * * 0": 7, "0 12 * * *": 1} {
			s, err := Parse("CRON_TZ=" + zone + " " + spec)
			if err != nil {
				t.Fatal(err)
			}
			for at := time.Date(2026, 1, 4, 12, 0, 0, 0, location); at.Year() < 2029; at = at.AddDate(0, 0, days) {
				if got, want := s.Next(at), at.AddDate(0, 0, days); !got.Equal(want) {
					t.Fatalf("%s after %v: %v, want %v", s, at, got.In(location), want)
				}
			}
		}
	}
}
