package state

import (
	"errors"
	"testing"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 12, 18, 16, 0, 0, 0, time.FixedZone("CET", 3600))
	for text, want := range map[string]string{
		"2026-12-18 15:10":        "2026-12-18T15:10:00+01:00",
		"2026-12-18 15:16:11 UTC": "2026-12-18T15:16:11Z",
		"2026-12-18T15:10":        "2026-12-18T15:10:00+01:00",
		"2026-12-18 15:10 +0200":  "2026-12-18T15:10:00+02:00",
		"2026-12-18T15:10:00Z":    "2026-12-18T15:10:00Z",
		"yesterday":               "2026-12-17T16:00:00+01:00",
		"15:10":                   "2026-12-18T15:10:00+01:00",
		"16:10":                   "2026-12-17T16:10:00+01:00",
		"20m":                     "2026-12-18T15:40:00+01:00",
		"2h":                      "2026-12-18T14:00:00+01:00",
		"1 hour ago":              "2026-12-18T15:00:00+01:00",
		"7 days ago":              "2026-12-11T16:00:00+01:00",
		"1 week ago":              "2026-12-11T16:00:00+01:00",
		"1 hour 30 minutes ago":   "2026-12-18T14:30:00+01:00",
		"90 sec ago":              "2026-12-18T15:58:30+01:00",
		" 3d ago ":                "2026-12-15T16:00:00+01:00",
	} {
		expected, err := time.Parse(time.RFC3339, want)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ParseTime(text, now); err != nil || !got.Equal(expected) {
			t.Errorf("%q: %v, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "20x", "tomorrow", "2026-12-18", "2026-13-01 10:00", "25:00", "-2h ago",
		"1 month ago", "ago"} {
		if got, err := ParseTime(text, now); err == nil {
			t.Errorf("%q is %v, want an error", text, got)
		}
	}
}

func TestParseRef(t *testing.T) {
	now := time.Date(2026, 11, 22, 8, 0, 0, 0, time.UTC)
	for text, want := range map[string]Ref{
		"": {Name: "latest"}, "latest": {Name: "latest"}, " 1200": {Revision: 1200}, "bd00": {Name: "bd00"},
		"l1000000000a": {Name: "l1000000000a"}, "bd00@7": {Name: "bd00", Revision: 7},
		"2h ago": {Moment: now.Add(-2 * time.Hour)}, "2026-11-22 05:00": {Moment: now.Add(-3 * time.Hour)},
	} {
		if got, err := ParseRef(text, now); err != nil || got != want {
			t.Errorf("%q is %+v, %v; want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"20x", "latest@5", "b1@", "99999999999999999999", "before:/key"} {
		if got, err := ParseRef(text, now); !errors.Is(err, catalog.ErrReference) {
			t.Errorf("%q is %+v, %v", text, got, err)
		}
	}
}

// A repeated command must continue its run, also one that an earlier version has planned with the time in place of
// the words.
func TestRepeats(t *testing.T) {
	then := time.Date(2026, 11, 22, 8, 0, 0, 5e8, time.UTC)
	for _, c := range []struct {
		text, earlier string
		want          bool
	}{
		{"3 seconds ago", "3 seconds ago", true}, {"3 seconds ago", "3s ago", true}, {"before:/a", "before:/a", true},
		{"3 seconds ago", "2026-11-22T07:59:55Z", true}, {"2026-11-22 07:00", "2026-11-22T07:00:00Z", true},
		{"3s ago", "10s ago", false}, {"3s ago", "2026-11-22T07:50:00Z", false}, {"before:/a", "before:/b", false},
		{"2026-11-22T07:59:58Z", "2026-11-22T07:59:55Z", false}, {"41", "", false},
	} {
		if got := Repeats(c.text, c.earlier, then); got != c.want {
			t.Errorf("%q after %q: %t", c.text, c.earlier, got)
		}
	}
}
