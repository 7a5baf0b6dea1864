package wiring

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/summary"
)

// AskName asks a person to type the name of the cluster, and reports whether the answer was right. It asks again after
// a typing mistake, but not after an empty line or a no.
func (t *Target) AskName(ctx context.Context) (bool, error) {
	return AskNameOrShow(ctx, t, "", nil)
}

// AskNameOrShow is [Target.AskName] with a further answer, which calls show and asks again. what names the things that
// show prints. If show is nil, there is no such answer.
func AskNameOrShow(ctx context.Context, t *Target, what string, show func() error) (bool, error) {
	const showWord = "show"
	tries := 3
	if show != nil {
		tries++
	}

	for range tries {
		question := fmt.Sprintf("Type the cluster's name, %q, to continue: ", t.Settings.Name)
		if show != nil {
			question = fmt.Sprintf("To see %s first, type %q.\n%s", what, showWord, question)
		}

		answer, err := t.Ask(ctx, question)
		switch {
		case err != nil:
			return false, err
		case answer == t.Settings.Name:
			return true, nil
		case answer == "", strings.EqualFold(answer, "n"), strings.EqualFold(answer, "no"):
			return false, nil
		case show != nil && strings.EqualFold(answer, showWord):
			if err := show(); err != nil {
				return false, err
			}
			show = nil // it has no more to show
		default:
			t.PrintNote("%q is not the name of the cluster.", answer)
		}
	}
	return false, nil
}

// askable returns an error if the restore must be confirmed and there is no terminal for the question.
func (t *Target) askable(plan restore.Plan) error {
	if cli.IsTerminal(t.In) {
		return nil
	}
	what := "every member"
	if plan.Replace != nil {
		what = "member " + plan.Replace.Member
	}
	return message.NeedsYes("a %s changes %s of %s and must be confirmed: there is no terminal to ask on, so give --yes; "+
		"--plan shows it", plan.Kind, what, t.Settings.Name)
}

// confirm shows the plan and asks whether to execute it.
func (t *Target) confirm(ctx context.Context, plan restore.Plan) (yes bool, err error) {
	t.PrintPlan(t.Err, plan)
	if err := t.askable(plan); err != nil { // going back to the old dirs needs no planning, and so was not asked before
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
	t.Reporter.Aside(func() { yes, err = t.AskName(ctx) })
	return yes, err
}

// Narrate makes the next restorer describe its run.
func (t *Target) Narrate() {
	out := t.Out
	switch {
	case t.JSON() && t.Quiet:
		out = io.Discard
	case t.JSON():
		out = t.Err
	}
	t.Summary = &summary.Writer{Reporter: t.Reporter, Out: t.Prose(out), Now: cli.Now(),
		Undo: t.Mention("rollback", t.Settings.Name), Shorten: t.Shorten, SeenUntil: t.Queue().SeenUntil}
	t.Progress = t.Summary
}

// PrintPlan prints the summary of a plan, with -v after all its detail. It needs [Target.Narrate].
func (t *Target) PrintPlan(to io.Writer, plan restore.Plan) {
	if t.IsDetailed() {
		fmt.Fprint(to, plan.Text())
	}
	out := t.Summary.Out
	t.Summary.Out = t.Prose(to)
	t.Summary.Plan(plan)
	t.Summary.Out = out
}
