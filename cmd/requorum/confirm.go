package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/requorum/requorum/internal/recovery/summary"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore"
)

// askName asks a person to type the name of the cluster, and reports whether the answer was right. It asks again after
// a typing mistake, but not after an empty line or a no.
func (t *target) askName(ctx context.Context) (bool, error) {
	for range 3 {
		answer, err := t.ask(ctx, "Type "+t.cluster.Name+" to continue: ")
		switch {
		case err != nil:
			return false, err
		case answer == t.cluster.Name:
			return true, nil
		case answer == "", strings.EqualFold(answer, "n"), strings.EqualFold(answer, "no"):
			return false, nil
		}
		t.printNote("%q is not the name of the cluster.", answer)
	}
	return false, nil
}

// askable returns an error if the restore must be confirmed and there is no terminal for the question.
func (t *target) askable(plan restore.Plan) error {
	if isTerminal(t.in) {
		return nil
	}
	what := "every member"
	if plan.Replace != nil {
		what = "member " + plan.Replace.Member
	}
	return needsYes("a %s changes %s of %s and must be confirmed: there is no terminal to ask on, so give --yes; "+
		"--dry-run shows the plan", plan.Kind, what, t.cluster.Name)
}

// confirm shows the plan and asks whether to execute it.
func (t *target) confirm(ctx context.Context, plan restore.Plan) (yes bool, err error) {
	t.printPlan(t.err, plan)
	if err := t.askable(plan); err != nil { // going back to the old dirs needs no planning, and so was not asked before
		return false, err
	}
	t.reporter.Aside(func() { yes, err = t.askName(ctx) })
	return yes, err
}

// narrate makes the next restorer describe its run briefly, unless all detail is asked for.
func (t *target) narrate() {
	if t.isDetailed() {
		return
	}
	out := t.out
	switch {
	case t.json() && t.quiet:
		out = io.Discard
	case t.json():
		out = t.err
	}
	t.brief = &summary.Writer{Reporter: t.reporter, Out: t.prose(out), Now: now(),
		Undo: safetext.Command("requorum", "rollback", t.cluster.Name)}
	t.progress = t.brief
}

func (t *target) printPlan(to io.Writer, plan restore.Plan) {
	if t.brief == nil {
		fmt.Fprint(to, plan.Text())
		return
	}
	out := t.brief.Out
	t.brief.Out = t.prose(to)
	t.brief.Plan(plan)
	t.brief.Out = out
}
