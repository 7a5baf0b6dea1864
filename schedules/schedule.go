// Package schedules decides when jobs are due and runs them. It understands cron expressions, makes up for missed runs,
// and supports deadlines, retries and limits. If several replicas share the work, it elects one of them for each
// cluster. Jobs are functions of the caller. DESIGN.md describes the rules.
package schedules

import (
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// Schedule consists of one or more cron expressions and is due if any of them is due. The zero value is never due.
type Schedule struct {
	specs []string
	times []cron.Schedule
}

// Parse parses cron expressions. Valid are five fields, a name such as @hourly, and @every DURATION. The time zone is
// UTC, unless the expression begins with CRON_TZ=ZONE. The returned error lists all invalid expressions.
func Parse(specs ...string) (Schedule, error) {
	if len(specs) == 0 {
		return Schedule{}, errors.New("a schedule needs at least one cron expression")
	}
	var s Schedule
	var errs []error
	for _, spec := range specs {
		t, err := parseSpec(spec)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		s.specs, s.times = append(s.specs, spec), append(s.times, t)
	}
	if err := errors.Join(errs...); err != nil {
		return Schedule{}, err
	}
	return s, nil
}

func parseSpec(spec string) (cron.Schedule, error) {
	if strings.TrimSpace(spec) == "" {
		return nil, errors.New("a cron expression is empty")
	}
	zoned := normalize(spec)
	switch {
	case strings.HasPrefix(zoned, "TZ="), strings.HasPrefix(zoned, "CRON_TZ="):
		// The library panics if nothing follows the zone.
		if !strings.Contains(zoned, " ") {
			return nil, fmt.Errorf("cron expression %q: no schedule after the time zone", spec)
		}
	default:
		zoned = "CRON_TZ=UTC " + zoned // the default of the library is the machine's zone
	}
	t, err := cron.ParseStandard(zoned)
	if err != nil {
		return nil, fmt.Errorf("cron expression %q: %w", spec, err)
	}
	if _, rest, ok := strings.Cut(zoned, " @every "); ok {
		// The library changes shorter and negative durations to one second.
		if d, err := time.ParseDuration(rest); err == nil && d < time.Second {
			return nil, fmt.Errorf("cron expression %q: the interval is shorter than a second", spec)
		}
	}
	if t.Next(time.Unix(0, 0)).IsZero() {
		return nil, fmt.Errorf("cron expression %q: this date never comes", spec)
	}
	return t, nil
}

// String returns the expressions as written in the configuration.
func (s Schedule) String() string { return strings.Join(s.specs, ", ") }

// IsZero reports whether s has no expression, so that it is never due.
func (s Schedule) IsZero() bool { return len(s.times) == 0 }

// Next returns the first due time after t, in UTC. It returns the zero time if s is never due.
//
// When clocks are set forward, a due time in the missing hour moves to the moment of the change. When clocks are set
// back, a due time in the repeated hour comes twice.
func (s Schedule) Next(t time.Time) time.Time {
	var next time.Time
	for _, c := range s.times {
		if n := nextOf(c, t.UTC()); !n.IsZero() && (next.IsZero() || n.Before(next)) {
			next = n
		}
	}
	return next.UTC()
}

// nextOf returns the first due time of one expression after t. The library miscounts when clocks change, so it gets one
// period with a fixed offset after the other.
func nextOf(c cron.Schedule, t time.Time) time.Time {
	spec, ok := c.(*cron.SpecSchedule)
	if !ok {
		return c.Next(t)
	}
	const everyHour = 1 << 63 // the library's mark for a star
	const mostChanges = 100   // in the five years that the library searches
	fixed := *spec
	for range mostChanges {
		first := t.Truncate(time.Second).Add(time.Second).In(spec.Location)
		_, offset := first.Zone()
		_, before := t.In(spec.Location).Zone()
		if offset > before && spec.Hour&everyHour == 0 { // clocks are set forward at first
			fixed.Location = time.FixedZone("", before)
			if n := fixed.Next(t); !n.IsZero() && n.Sub(first) < time.Duration(offset-before)*time.Second {
				return first
			}
		}
		fixed.Location = time.FixedZone("", offset)
		n := fixed.Next(t)
		_, change := first.ZoneBounds()
		if n.IsZero() || change.IsZero() || n.Before(change) {
			return n
		}
		t = change.Add(-time.Second)
	}
	return time.Time{}
}

// searchSpans are the periods in which previousOf searches, one after the other.
var searchSpans = []time.Duration{
	time.Minute, time.Hour, 24 * time.Hour, 8 * 24 * time.Hour, 32 * 24 * time.Hour,
	367 * 24 * time.Hour, 5 * 367 * 24 * time.Hour,
}

// Previous returns the last due time at or before t. For @every, it returns the time one interval before t. If no run
// has started since then, a run is missing. Previous returns the zero time if nothing was due in the last five years.
func (s Schedule) Previous(t time.Time) time.Time {
	var last time.Time
	for _, c := range s.times {
		if p := previousOf(c, t.UTC()); p.After(last) {
			last = p
		}
	}
	return last
}

// previousOf is Previous for one expression.
func previousOf(c cron.Schedule, t time.Time) time.Time {
	if every, ok := c.(cron.ConstantDelaySchedule); ok {
		return t.Add(-every.Delay)
	}
	for _, span := range searchSpans {
		var last time.Time
		for n := nextOf(c, t.Add(-span)); !n.IsZero() && !n.After(t); n = nextOf(c, n) {
			last = n
		}
		if !last.IsZero() {
			return last.UTC()
		}
	}
	return time.Time{}
}

// Due returns when the next run must start. last is the start of the newest known run, or zero. If no run has started
// since the last due time, the result is that due time: one run makes up for all missed ones, and a job without any run
// starts immediately. offset is added to every due time.
func (s Schedule) Due(last, now time.Time, offset time.Duration) time.Time {
	if s.IsZero() {
		return time.Time{}
	}
	if last.After(now) {
		last = now // the clock was ahead when the run was recorded
	}
	if previous := s.Previous(now); last.Before(previous) {
		return previous.Add(offset).UTC()
	}
	if last.IsZero() {
		last = now
	}
	return s.Next(last).Add(offset).UTC()
}

// Offset returns a delay for the runs of one job, so that jobs with the same schedule start at different times. It
// depends only on key. It is below limit, and below a tenth of the interval between the next two due times.
func (s Schedule) Offset(key string, limit time.Duration, now time.Time) time.Duration {
	next := s.Next(now)
	limit = min(limit, s.Next(next).Sub(next)/10)
	if limit <= 0 {
		return 0
	}
	h := fnv.New64a()
	h.Write([]byte(key))
	return time.Duration(h.Sum64() % uint64(limit)).Truncate(time.Millisecond)
}
