package cli

import (
	"fmt"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

// AgeOf returns the time from t to now, such as 3h.
func AgeOf(now, t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return catalog.Age(now.Sub(t))
}

// TimeOrDash returns a time for a table, or a dash if the time is unknown.
func TimeOrDash(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Format(time.RFC3339)
}

// FormatSeconds returns a short time in seconds, and a long time in larger units.
func FormatSeconds(seconds float64) string {
	if d := timeout.Seconds(seconds); d >= 2*time.Minute {
		return catalog.Age(d)
	}
	return fmt.Sprintf("%.1f s", seconds)
}

// OrUnknown returns s, or "unknown" if s is empty.
func OrUnknown(s string) string {
	if s == "" {
		return "unknown"
	}
	return s
}

// Shorten returns at most n characters of s. A shortened text ends with an ellipsis.
func Shorten(s string, n int) string {
	if r := []rune(s); len(r) > n {
		return string(r[:n-1]) + "…"
	}
	return s
}

// FewVerdicts is the number of agents up to which a report describes each of them in full.
const FewVerdicts = 3

// DescribeCheck returns the result of one check of an agent.
func DescribeCheck(c agents.Check) string {
	if !c.OK {
		return "NO " + message.DescribeUnproven(c.Name, c.Detail)
	}
	return "ok " + c.Name + ": " + c.Detail
}
