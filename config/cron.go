package config

import (
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/schedules"
)

// Cron is one cron expression: five fields, @hourly and the like, or @every DURATION; UTC unless it begins with
// CRON_TZ=ZONE.
type Cron string

// Crons is one or more cron expressions. A run is due if any of them is due.
type Crons []Cron

// UnmarshalText implements [setting.Value].
func (c *Cron) UnmarshalText(b []byte) error {
	text := strings.TrimSpace(string(b))
	if _, err := parseCron(text); err != nil {
		return setting.NewError(err.Error(), adviseCron(text))
	}
	*c = Cron(text)
	return nil
}

// Describe implements [setting.Value].
func (*Cron) Describe() string { return "cron expression" }

// parseCron is like [schedules.Parse], but rejects intervals of less than a second.
func parseCron(text string) (schedules.Schedule, error) {
	if _, every, ok := strings.Cut(text, "@every "); ok {
		if d, err := time.ParseDuration(strings.TrimSpace(every)); err == nil && d < time.Second {
			return schedules.Schedule{}, errors.New("@every needs a second or more")
		}
	}
	return schedules.Parse(text)
}

// Strings returns the expressions for [schedules.Parse].
func (cs Crons) Strings() []string { return setting.Texts(cs) }

// gapStart is the time at which Gap begins, so that it always returns the same result for a schedule. The years after
// it contain every month, weekday and leap day.
var gapStart = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)

// knownGaps has the results of [Crons.Gap] by expressions. Finding one takes many milliseconds, and serve asks for that
// of each cluster whenever its state changes.
var knownGaps = struct {
	sync.Mutex
	of map[string]time.Duration
}{of: map[string]time.Duration{}}

// Gap returns the longest time between two due times in five years, or zero without a valid expression.
func (cs Crons) Gap() time.Duration {
	key := strings.Join(cs.Strings(), "\n")
	knownGaps.Lock()
	defer knownGaps.Unlock()
	if _, isKnown := knownGaps.of[key]; !isKnown {
		knownGaps.of[key] = cs.findGap()
	}
	return knownGaps.of[key]
}

// findGap compares the first 12,000 due times, and then one for each day.
func (cs Crons) findGap() time.Duration {
	if len(cs) == 0 {
		return 0
	}
	s, err := schedules.Parse(cs.Strings()...)
	if err != nil {
		return 0
	}
	end := gapStart.AddDate(5, 0, 0)
	last := s.Next(gapStart)
	var longest time.Duration
	for range 12_000 {
		t := s.Next(last)
		if t.IsZero() {
			return longest
		}
		longest = max(longest, t.Sub(last))
		if last = t; last.After(end) {
			return longest
		}
	}
	for d := last.Truncate(setting.Day).Add(setting.Day); d.Before(end); d = d.Add(setting.Day) {
		longest = max(longest, s.Next(d).Sub(d))
	}
	return longest
}
