package restore

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/datadir"
	"github.com/requorum/requorum/restore/summary"
)

// A terminal shows one run, and asks its questions. It is the [cluster.RestoreOperator] and the
// [cluster.DataDirOperator] of the commands.
type terminal struct {
	*cli.App
	summary summary.Writer
	cluster *cluster.Cluster // that the run changes; nil before Watch
}

// Watch returns the summary of the run on a cluster.
func (t *terminal) Watch(c *cluster.Cluster) restore.Progress {
	t.cluster = c
	s := &t.summary
	s.Reporter, s.Out, s.Now = t.Reporter, t.Prose(t.text()), cli.Now()
	s.Undo, s.Shorten, s.SeenUntil = t.Mention("rollback", c.Settings.Name), t.Shorten, c.Queue().SeenUntil
	return s
}

// text returns where the lines for people go.
func (t *terminal) text() io.Writer {
	switch {
	case t.JSON() && t.Quiet:
		return io.Discard
	case t.JSON():
		return t.Err
	}
	return t.Out
}

// CheckAskable returns an error if there is no terminal for the question.
func (t *terminal) CheckAskable(plan restore.Plan) error {
	if cli.IsTerminal(t.In) {
		return nil
	}
	what := "every member"
	if plan.Replace != nil {
		what = "member " + plan.Replace.Member
	}
	return message.NeedsYes("a %s changes %s of %s and must be confirmed: there is no terminal to ask on, so give "+
		"--yes; --plan shows it", plan.Kind, what, t.cluster.Settings.Name)
}

// Confirm shows the plan and asks whether to execute it.
func (t *terminal) Confirm(ctx context.Context, plan restore.Plan) (yes bool, err error) {
	t.printPlan(t.Err, plan)
	if err := t.CheckAskable(plan); err != nil { // going back to the old dirs needs no planning, so nothing has checked
		return false, err
	}
	for _, agent := range slices.Sorted(maps.Keys(plan.Gate)) {
		if nodes := plan.Gate[agent].Unreported; len(nodes) > 0 {
			t.Reporter.Aside(func() {
				message.SafeLinef(t.Prose(t.Err), "If you continue, you GIVE UP the rows that only %s has (%s), unless it "+
					"answers when etcd is back.", message.JoinOr(nodes), agent)
			})
		}
	}
	t.Reporter.Aside(func() { yes, err = t.AskName(ctx, t.cluster.Settings.Name) })
	return yes, err
}

// ShowPlan prints a plan that needs no answer.
func (t *terminal) ShowPlan(plan restore.Plan) { t.printPlan(t.text(), plan) }

// ConfirmConditions prints a plan, and asks whether each condition is true.
func (t *terminal) ConfirmConditions(ctx context.Context, plan restore.Plan, q datadir.Questions) error {
	t.printPlan(t.Err, plan)
	if !cli.IsTerminal(t.In) {
		return q.Refusal()
	}
	for _, condition := range q.Conditions() {
		isTrue, err := t.AskWhether(ctx, condition)
		if err != nil {
			return err
		}
		if !isTrue {
			return fmt.Errorf("nothing was written, because you have not confirmed that %s", condition)
		}
	}
	return nil
}

// printPlan prints the summary of a plan, with -v after all its detail.
func (t *terminal) printPlan(to io.Writer, plan restore.Plan) {
	if t.IsDetailed() {
		fmt.Fprint(to, plan.Text())
	}
	out := t.summary.Out
	t.summary.Out = t.Prose(to)
	t.summary.Plan(plan)
	t.summary.Out = out
}
