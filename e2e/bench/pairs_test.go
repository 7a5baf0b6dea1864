package bench

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"testing"
)

// say prints a line of the report. What a benchmark logs is cut off after ten lines.
func say(format string, args ...any) {
	fmt.Fprintf(os.Stdout, format+"\n", args...)
}

// A series is what was measured in the runs of one side.
type series []float64

func (s series) median() float64 {
	sorted := slices.Sorted(slices.Values(s))
	n := len(sorted)
	if n%2 == 1 {
		return sorted[n/2]
	}
	return (sorted[n/2-1] + sorted[n/2]) / 2
}

// text is the median with the smallest and the largest.
func (s series) text(unit string) string { return s.around(s.median()) + " " + unit }

// around is a value with the smallest and the largest.
func (s series) around(value float64) string {
	return fmt.Sprintf("%s (%s-%s)", number(value), number(slices.Min(s)), number(slices.Max(s)))
}

func number(x float64) string {
	switch {
	case x >= 100:
		return fmt.Sprintf("%.0f", x)
	case x >= 10:
		return fmt.Sprintf("%.1f", x)
	case x < 0.1:
		return fmt.Sprintf("%.3f", x)
	default:
		return fmt.Sprintf("%.2f", x)
	}
}

// A comparison is two sides measured in alternating pairs.
type comparison struct {
	what           string
	of             contents // if set, the database
	ours, base     series
	second         series // a second baseline, if measured
	secondIs       string
	oursCPU        series // processor time in seconds, if measured
	baseCPU        series
	peak           int64  // the most memory of our processes in bytes, if watched
	oursIs, baseIs string // what each side is
	unit           string
	target         float64 // the most that ours may be, in times of base
	verdict        string  // replaces target, if that is no highest ratio
	before, after  string  // load of the machine
	remarks        []string
}

// compare measures both sides n times, one after the other, each first in every other pair.
func (c *comparison) compare(n int, ours, base func() float64) {
	c.before = load()
	for i := range n {
		if i%2 == 0 {
			c.base = append(c.base, base())
			c.ours = append(c.ours, ours())
		} else {
			c.ours = append(c.ours, ours())
			c.base = append(c.base, base())
		}
	}
	c.after = load()
}

// compareRuns does the same with programs, and also compares their processor time.
func (c *comparison) compareRuns(n int, ours, base func() execution) {
	c.compare(n, func() float64 {
		e := ours()
		c.oursCPU, c.peak = append(c.oursCPU, e.cpu), max(c.peak, e.peak)
		return e.seconds
	}, func() float64 {
		e := base()
		c.baseCPU = append(c.baseCPU, e.cpu)
		return e.seconds
	})
}

// ratio is that of the medians.
func (c *comparison) ratio() float64 { return c.ours.median() / c.base.median() }

// pairs are the ratios pair by pair.
func (c *comparison) pairs() (all series) {
	for i := range c.ours {
		all = append(all, c.ours[i]/c.base[i])
	}
	return all
}

// secondRatio is the ratio to the second baseline, or "" without one.
func (c *comparison) secondRatio() string {
	if c.second == nil {
		return ""
	}
	other := comparison{ours: c.ours, base: c.second}
	return other.pairs().around(other.ratio())
}

func (c *comparison) remark(format string, args ...any) {
	c.remarks = append(c.remarks, fmt.Sprintf(format, args...))
}

// report prints the comparison.
func (c *comparison) report(b *testing.B) {
	b.Helper()
	verdict := fmt.Sprintf("target %s: %s", number(c.target), met(c.ratio() <= c.target))
	verdict = cmp.Or(c.verdict, verdict)
	if c.of != (contents{}) {
		say("\n%s: %v", c.what, c.of)
	} else {
		say("\n%s", c.what)
	}
	say("  %-26s %s", c.oursIs, c.ours.text(c.unit))
	say("  %-26s %s", c.baseIs, c.base.text(c.unit))
	say("  %-26s %s; %s", "ratio of medians", c.pairs().around(c.ratio()), verdict)
	if c.second != nil {
		say("  %-26s %s, ratio %s", c.secondIs, c.second.text(c.unit), c.secondRatio())
	}
	if c.oursCPU != nil {
		say("  %-26s %s, baseline %s", "processor time", c.oursCPU.text("s"), c.baseCPU.text("s"))
	}
	if c.peak != 0 {
		say("  %-26s %.0f MiB (RssAnon + RssShmem of all processes); target 200 MiB: %s", "peak memory",
			float64(c.peak)/(1<<20), met(c.peak <= memoryTarget))
	}
	for _, r := range c.remarks {
		say("  %s", r)
	}
	say("  %d pairs, load average %s before, %s after", len(c.ours), c.before, c.after)
	b.ReportMetric(c.ratio(), "x-baseline")
	b.ReportMetric(c.ours.median(), c.unit+"-requorum")
	b.ReportMetric(c.base.median(), c.unit+"-baseline")
	b.ReportMetric(0, "ns/op") // of no meaning here
}

func met(ok bool) string {
	if ok {
		return "met"
	}
	return "MISSED"
}
