package summary

import (
	"slices"

	"github.com/requorum/requorum/restore"
)

// A Drill is the progress of the restore in a drill. It shows only warnings and waits, because the report of the drill
// has the rest.
type Drill struct{ *Writer }

// Begin writes the warnings of the plan.
func (d Drill) Begin(p restore.Plan, _ bool) {
	d.checks(slices.DeleteFunc(slices.Clone(p.Checks), func(c restore.Check) bool {
		return c.Status != restore.CheckWarning
	}))
	d.warnOfAgents(p)
}

// Done implements [restore.Progress].
func (d Drill) Done(stage, detail string) { d.Reporter.Done(stage, detail) }
