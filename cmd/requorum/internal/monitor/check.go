// Package monitor has the commands that watch clusters: serve, check, maintenance, notify and schedules.
package monitor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/summary"
	"github.com/requorum/requorum/storage/catalog"
)

// checkCodes has the exit code for the severity of the worst problem.
var checkCodes = map[message.Severity]int{
	"": cli.CheckOK, message.Warning: cli.CheckWarning, message.Critical: cli.CheckCritical,
	message.UnknownSeverity: cli.CheckUnknown,
}

func NewCheckCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var wait time.Duration
	cmd := &cobra.Command{
		Use:        "check [CLUSTER]",
		Aliases:    []string{"status"},
		SuggestFor: []string{"health", "doctor", "info"},
		Short:      "Check the members, the clients and the age of the backups",
		Long: `Shows the health of etcd, its clients and the backups, and changes nothing. The first line is a summary.
The exit code is 0 ok, 1 warning, 2 critical, 3 unknown. "requorum status" is the same command.`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return runCheck(cmd.Context(), env, &from, args, wait) },
	}
	cli.DurationVar(cmd.Flags(), &wait, "wait", check.DefaultWait,
		"how long to wait for clients such as Patroni to renew their leases; 0 skips the check of clients")
	from.AddCluster(cmd)
	return cmd
}

func runCheck(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, args []string, wait time.Duration) error {
	name := ""
	if len(args) == 1 {
		name = args[0]
	}
	t, err := env.Cluster(from, name)
	if err != nil {
		return err
	}
	ctx, end := cluster.WaitOnce(ctx)
	defer end()
	c, err := gatherCheck(ctx, env.App, t, wait)
	if err != nil {
		return err
	}

	mayOfferRestore := c.Worst() == message.Critical && c.LastBackup != nil
	if mayOfferRestore && !env.JSON() {
		if flag, isMissing := t.FindMissingKey(ctx); isMissing {
			env.SuggestKey(flag)
		}
	}
	preferRepair(env.App, c)
	c.CompleteAdvice(ctx, t)

	if env.JSON() {
		if err := env.PrintJSON(c); err != nil {
			return err
		}
	} else {
		showCheck(env.App, c)
	}
	if code := checkCodes[c.Worst()]; code != cli.CheckOK {
		return cli.CodeError{Code: code}
	}
	return nil
}

// gatherCheck runs the check. Only a terminal shows anything meanwhile, because a monitoring system reads the first
// line, also of both streams.
func gatherCheck(ctx context.Context, a *cli.App, c *cluster.Cluster, wait time.Duration) (*check.Result, error) {
	var preview func(*check.Result)
	if cli.IsTerminal(message.RawWriter(a.Out)) {
		c.SayAsking()
		stop := previewEndpoints(ctx, a, c)
		defer stop()
		preview = func(early *check.Result) {
			stop()
			showPreview(a, early, wait)
		}
	} else {
		ctx = timeout.WithoutNotices(ctx)
	}

	return check.Gather(ctx, c, wait, preview)
}

// preferRepair offers repair instead of the commands that repair would run. JSON keeps the exact commands,
// and -v adds them as notes.
func preferRepair(a *cli.App, c *check.Result) {
	if a.JSON() {
		return
	}
	for i, p := range c.Problems {
		if p.IsRemedy && p.Offer != nil && a.IsDetailed() {
			remedy := message.Of(p.Offer.Choices[0]).Map(a.Complete)
			c.Notes = append(c.Notes, "what repair would do: "+remedy.Sentence())
		}
		c.Problems[i] = p.ByRepair(c.Cluster)
	}
}

// describeBackups returns the age of the last backup, and of the captured changes.
func describeBackups(c *check.Result) string {
	last := "no backup"
	if c.Unread {
		last = "last backup not known"
	}
	if c.LastBackup != nil {
		last = fmt.Sprintf("last backup %s old", catalog.Age(timeout.Seconds(c.LastBackup.AgeSeconds)))
	}
	if c.Capture == nil {
		return last
	}

	isBehind := slices.ContainsFunc(c.Problems, func(p message.Finding) bool { return p.Name == check.ProblemCapture })
	switch {
	case c.HasAllStored():
		return last + ", no unsaved changes"
	case c.Serving == decide.QuorumYes && isBehind: // a problem has the time
		return last + ", newest changes not saved yet"
	case c.Serving == decide.QuorumYes:
		return last + ", newest changes not saved yet (normal for a few seconds)"
	}
	return last + ", changes saved until " + summary.FormatMoment(c.Capture.StoredUntil, cli.Now())
}

// showVerdict prints the first line of a result. Monitoring systems read only this line, so a pipe gets it unwrapped.
func showVerdict(a *cli.App, c *check.Result) {
	line := fmt.Sprintf("%s: %s: %s, %s, %s", strings.ToUpper(cmp.Or(string(c.Worst()), "ok")),
		c.Cluster, c.DescribeMembers(), describeBackups(c),
		catalog.Count(len(c.Problems), "problem"))
	if !c.MaintenanceUntil.IsZero() {
		line += ", in maintenance until " + summary.FormatMoment(c.MaintenanceUntil, cli.Now())
	}

	out := a.Out
	if cli.IsScreen(a) {
		out = a.Prose(a.Out)
	}
	message.SafeLinef(out, "%s", line)
}

// showCheck prints a result.
func showCheck(a *cli.App, c *check.Result) {
	showVerdict(a, c)

	out := a.Prose(a.Out)
	if c.First != "" {
		message.SafeLinef(out, "FIRST: %s", c.First)
	}
	showProblems(a, c.Problems)
	for _, note := range c.Notes {
		message.SafeLinef(out, "note: %s", note)
	}
	if c.Unseen != "" {
		message.SafeLinef(out, "not checked: %s", c.Unseen)
	}
	if c.NeverSeen != "" && a.IsDetailed() {
		message.SafeLinef(out, "not checked: %s", c.NeverSeen)
	}
	if r := c.Readiness; r != nil && !a.UsesFlags() {
		showReadiness(a, r)
	}
	for _, m := range c.Members {
		role := ""
		switch {
		case m.Leader:
			role = ", leader"
		case m.Learner:
			role = ", learner"
		}
		if m.Error == "" {
			message.SafeLinef(out, "member %s at %s: etcd %s, revision %d, %s%s", m.Name, m.Endpoint,
				m.Version, m.Revision,
				catalog.Size(m.DBBytes), role)
		}
	}
	showAgents(a, c.Agents)
}

// showReadiness prints which parts of a restore have passed their checks. If all have, it only notes an old result.
func showReadiness(a *cli.App, r *diagnosis.Readiness) {
	out, passed := a.Prose(a.Out), r.ProvenAt()
	if passed.IsZero() || a.IsDetailed() {
		message.SafeLinef(out, "checks for a restore: %s", r.Describe(a.Complete, cli.Now()))
	}
	if hosts := r.Part(diagnosis.SubjectHosts); a.IsDetailed() {
		for _, f := range hosts.In(message.OK) {
			if f.Name == diagnosis.SpaceCheck {
				message.SafeLinef(out, "disk of %s, %s ago: %s", f.Subject, catalog.Age(max(0, cli.Now().Sub(hosts.Time))), f.What)
			}
		}
	}
	if note := describeOldProof(a, cli.Now().Sub(passed)); !passed.IsZero() && note != "" {
		message.SafeLinef(out, "%s", note)
	}
}

// describeOldProof returns a note about the age of a proof that a restore would work, or "" if it needs no action.
func describeOldProof(a *cli.App, age time.Duration) string {
	const recent = 48 * time.Hour // the daily check stays below it
	if age <= recent {
		return ""
	}
	return fmt.Sprintf("note: whether a restore would work was last checked %s ago; to check it now: %s",
		catalog.Age(age), a.Spell(message.CheckConfig().Command))
}

// showProblems prints the problems, and each advice once.
func showProblems(a *cli.App, problems []message.Finding) {
	out, shown := a.Prose(a.Out), map[string]bool{}
	for _, p := range problems {
		message.SafeLinef(out, "%s: %s", p.Severity, a.Shorten(progress.NoteOf(p)))
		if p.Advice == "" {
			continue
		}
		try := "  try: " + message.SafeLine(p.Advice) + "\n"
		if p.Offer != nil {
			try = p.Offer.ListInRows("  try")
		}
		if !shown[try] {
			shown[try] = true
			fmt.Fprint(out, try)
		}
	}
}

// showAgents prints the verdicts that are no problems, and with -v every check.
func showAgents(a *cli.App, verdicts []agents.Verdict) {
	out := a.Prose(a.Out)
	for _, v := range verdicts {
		if v.OK && v.Verdict != "" {
			message.SafeLinef(out, "%s", check.DescribeVerdict(v))
		}
		if a.IsDetailed() {
			for _, check := range v.Checks {
				message.SafeLinef(out, "  %s: %s", v.Name, cli.DescribeCheck(check))
			}
		}
	}
}
