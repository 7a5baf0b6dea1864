package keys

import (
	"fmt"
	"time"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
)

// timeColumn shows when the changes of a log were written. etcd stores no times, so each has an earliest and a latest
// one. A screen gets them as one period, and a pipe as two fields.
type timeColumn struct {
	isBrief  bool
	earliest time.Time // of the previous change
}

const (
	periodColumn = "%-36s"
	twoColumns   = "%-20s  %-20s"
)

func newTimeColumn(a *cli.App) *timeColumn { return &timeColumn{isBrief: a.IsBriefScreen()} }

func (c *timeColumn) header() string {
	if c.isBrief {
		return fmt.Sprintf(periodColumn, "TIME (UTC)")
	}
	return fmt.Sprintf(twoColumns, "EARLIEST", "LATEST")
}

// next returns the text for the next change. A time is zero if it is unknown.
func (c *timeColumn) next(earliest, latest time.Time) string {
	// No change is older than the previous one, whose source may know its time better.
	if c.earliest.After(earliest) && !c.earliest.After(latest) {
		earliest = c.earliest
	}
	c.earliest = earliest

	if c.isBrief {
		return fmt.Sprintf(periodColumn, describePeriod(earliest.UTC(), latest.UTC()))
	}
	return fmt.Sprintf(twoColumns, cli.TimeOrDash(earliest), cli.TimeOrDash(latest))
}

func describePeriod(earliest, latest time.Time) string {
	const withDay = "Jan 2 15:04:05"
	switch {
	case latest.IsZero():
		return "unknown"
	case earliest.IsZero():
		return "before " + latest.Format(withDay)
	case earliest.Format(time.DateOnly) == latest.Format(time.DateOnly):
		return earliest.Format("Jan 2 between 15:04:05") + " and " + latest.Format(time.TimeOnly)
	}
	return "between " + earliest.Format(withDay) + " and " + latest.Format(withDay)
}
