package restore

import (
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/restore"
)

// A Role is why a command runs. It selects how much of the result is printed, because a repair has a result of its own.
type Role int

// The roles.
const (
	Typed       Role = iota // by the user
	Remedy                  // of a repair, which names what is left to do
	RebuildStep             // on new machines, after which the repair states whether the clients are back
)

// showPlanned prints the result of --plan, if there is one, and returns err.
func (t *terminal) showPlanned(plan restore.Plan, err error, role Role) error {
	t.Reporter.Close()
	if t.JSON() {
		if err != nil {
			return err
		}
		return t.PrintJSON(plan)
	}
	if plan.TargetRevision > 0 || plan.Replace != nil { // else planning has ended before it had a source
		t.printPlan(t.Out, plan)
	}
	if err == nil && role == Typed {
		fmt.Fprintln(t.Prose(t.Out), "Nothing was changed. To do it:", t.Repeat(nil, "plan", "dry-run"))
	}
	return err
}

// showResult prints the report of a run, also if the run failed, and returns err.
func (t *terminal) showResult(report restore.Report, err error, role Role) error {
	t.Reporter.Close()
	if report.Run == "" {
		return err
	}
	settings := t.cluster.Settings
	if report.Backup != "" && settings.CannotSign() {
		defer t.PrintNote("This machine cannot sign backups yet: %s", archive.AddSigner(settings.Name))
	}
	if t.JSON() {
		return t.PrintResult(report, err)
	}

	t.showDetail(settings.Name, report)
	_, isUnfinished := errors.AsType[*restore.Stopped](err)
	switch {
	case role != Typed && errors.Is(err, restore.ErrPartly) && isToldByRepair(settings, report):
		t.summary.Findings(report)
		return cli.CodeError{Code: exitcode.Partly}
	case role == RebuildStep && err == nil:
		t.summary.Findings(report)
	case role == RebuildStep && !isUnfinished && errors.Is(err, restore.ErrAgents):
		t.summary.Findings(report)
		return cli.CodeError{Code: exitcode.Agents}
	case role == Remedy && err == nil:
		t.summary.ReportStep(report, settings.Name)
	default:
		t.summary.Report(report, settings.Name)
	}
	return err
}

// isToldByRepair reports whether a repair goes on to print all that the result would: that machines are gone, and how
// to replace them. It does not know the steps for a control plane.
func isToldByRepair(settings *config.Cluster, report restore.Report) bool {
	hasControlPlane := func(m config.Member) bool { return m.ServiceProperties().HasControlPlane }
	return len(report.Gone) > 0 && slices.Equal(report.PartlyKinds, []string{"left_out"}) &&
		!slices.ContainsFunc(settings.Members, hasControlPlane)
}
