// Package repair has the command repair. It runs other commands by their command lines, and imports none of them.
package repair

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/repair"
	"github.com/requorum/requorum/restore"
)

// A Program runs a whole command line with the connections of a repair, and reports its error.
type Program func(ctx context.Context, args []string, std cli.Streams, repairing *wiring.Target) error

// NewRepairCommand returns the command repair. Its remedies go through run, so that they meet the same refusals as
// commands that a person types.
func NewRepairCommand(env *wiring.Env, run Program) *cobra.Command {
	var request repair.Request
	var source wiring.SourceFlags
	plain := cli.Streams{In: env.In, Out: message.RawWriter(env.Out), Err: message.RawWriter(env.Err)}
	cmd := &cobra.Command{
		Use:        "repair [CLUSTER]",
		SuggestFor: []string{"fix", "heal"},
		Short:      "Find out why etcd is not healthy, and repair it",
		Long: `Finds out what is wrong with etcd, and proposes the remedy that loses least. It can start etcd, replace a
member, restore the cluster, put keys back, or free space. It asks first, and checks the result. If only a person can
help, it says what to do, and exits with 1.

Some remedies depend on a fact that only you know, such as whether a machine is gone. --yes does not answer such a
question. Without an answer, it exits with 14.

If you have never run init, run repair as root on the machine of a member.

If the configuration is lost, give only --store and --identity-file. repair then recovers the configuration from the
newest backup. That also works if all machines are new.

After an interruption, repeat the same command.`,
		Example: "  requorum repair\n  requorum repair --store s3://backups/etcd --identity-file requorum.key",
		Args:    cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags := source
			request.Name, request.Source, request.NamesConnection = env.Named, &flags.Source, flags.NamesConnection()
			r := &repairRun{env: env, flags: &flags, program: run, plain: plain}
			r.Run = &repair.Run{Request: request, Session: env.Session, Opener: opener{env, &flags},
				Console: console{env.App}, Operator: questions{r}, Apply: r.applyForRebuild, Began: env.Began,
				ReadLogin: func() (string, string, error) { return wiring.ReadEtcdctlUser(env.App) }}
			return r.run(cmd.Context())
		},
	}
	flags := cmd.Flags()
	cli.AddPlan(cmd, &request.Plan, "show the causes and the plan of the first remedy, and change nothing")
	flags.BoolVarP(&request.Yes, "yes", "y", false, "skip the confirmation; other questions are still asked")
	flags.StringVar(&request.RestoreFrom.At, "at", "",
		"if a restore is needed, restore to this `POINT`: a backup ID, a revision, or a moment such as \"2h ago\"")
	flags.StringVar(&request.RestoreFrom.From, "from", "",
		"if a restore is needed, take the data from this `SOURCE`, such as file:PATH for a snapshot file")
	flags.StringArrayVar(&request.Gone, "gone", nil,
		"the machine of member `NAME` is lost for good, so continue without it and its Patroni node; may be repeated")
	flags.StringArrayVar(&request.Answers.Fenced, "fenced", nil,
		"if you have replaced the machine of member `NAME`: confirm that the old one is powered off for good; "+
			"may be repeated")
	flags.StringArrayVar(&request.Answers.GivenUp, "accept-unverified", nil,
		"continue without the lost nodes of Patroni cluster `SCOPE`. If they had newer PostgreSQL data, it is lost; "+
			"may be repeated")
	flags.StringArrayVar(&request.Successors, "successor", nil,
		"if the configuration is lost: give a member a new machine, as `OLD=ADDRESS`. To rename it too, write "+
			"OLD=NAME@ADDRESS; may be repeated")
	wiring.AddDataDir(flags, &request.DataDir)
	source.AddCluster(cmd)
	source.Role = cluster.Restorer
	return cmd
}

// A repairRun connects a repair with the terminal and the other commands.
type repairRun struct {
	*repair.Run
	env     *wiring.Env
	flags   *wiring.SourceFlags
	program Program
	plain   cli.Streams // for the commands that it runs

	initial  *check.Result // the first check
	shown    []string      // the causes that were printed
	starting []string      // the members whose starts have no result yet
	emptied  string        // see [repair.Run.FindEmptied]
}

func (r *repairRun) run(ctx context.Context) error {
	if _, err := history.ParseRef(r.RestoreFrom.At, cli.Now()); err != nil {
		return err
	}

	r.Session.Handover = new(restore.Handover)
	defer r.Close()
	if err := r.Locate(ctx); err != nil {
		return err
	}
	if r.Cluster.Settings.IsOutOfReach() {
		return r.Cluster.Settings.Distribution.Refusal(r.Cluster.Settings.Name)
	}
	r.env.OutliveHangup(r.Cluster.Spool().Dir, r.Cluster.Settings.Name)
	if r.RestoreFrom.From != "" {
		if err := r.Cluster.ValidateRestore(cluster.RestoreRequest{From: r.RestoreFrom.From}); err != nil {
			return err
		}
	}

	if r.Rebuild != nil {
		isDone, err := r.Rebuild.Prepare(ctx)
		if isDone || err != nil {
			return r.finishEarly(err)
		}
	}

	ctx, end := cluster.WaitOnce(ctx)
	defer end()
	if r.Rebuild == nil || !r.Rebuild.HasRestored {
		r.Cluster.SayAsking()
	}
	r.Cluster.AskAhead(ctx)
	result, err := repair.Repair{
		Gone: r.Gone, Source: r.RestoreFrom, Plan: r.Plan, LacksHosts: r.Cluster.LacksHosts(),
		Gather: r.gather, Show: r.showRemedy, Ask: r.AskWhether, CheckGone: r.Cluster.CheckGone, Apply: r.apply,
		Wait: func(ctx context.Context) error { return timeout.Sleep(ctx, 2*time.Second) },
	}.Run(ctx)
	if err != nil && !errors.Is(err, cli.ErrReported) {
		return err
	}
	if err == nil && r.Rebuild != nil {
		if err := r.Rebuild.Finish(ctx, result); err != nil {
			return r.finishEarly(err)
		}
	}
	r.emptied = r.FindEmptied(ctx)
	return r.finish(result, err)
}

func (r *repairRun) gather(ctx context.Context, known repair.Known) (_ diagnosis.Diagnosis, err error) {
	target := check.TargetOf(r.Cluster)
	target.Settles = !r.Plan
	target.Preview = func(*check.Result) { r.env.Reporter.Say("Waiting for Patroni to elect a leader ...") }
	target.Repair = func(f *diagnosis.Facts) {
		f.Gone, f.Started = known.Gone, known.Started
		if r.Discovered == nil {
			return
		}
		f.Stores.Unseen = nil // there are no backups but those of earlier repairs
		if !r.Discovered.KnowsAgents() {
			f.Agents.Promote, f.Agents.PrimariesWait = true, false // a restore finds them in its source
		}
	}
	if r.Cluster.Restorable() {
		target.Restorer, target.Gone = r.Cluster.Diagnoser, known.Gone
	}
	if r.Checked, err = check.Run(ctx, target, 0); err == nil {
		r.reportStarts(ctx)
	}
	if r.initial == nil {
		r.initial = r.Checked
	}
	if err == nil {
		err = r.RefuseUnrelated(ctx)
	}
	return r.Checked.Diagnosis, err
}

// apply carries out a remedy, after the question that it needs.
func (r *repairRun) apply(ctx context.Context, c diagnosis.Cause, known repair.Known) (map[string]string, error) {
	step := r.ChooseStep(*c.Remedy)
	switch {
	case step.IsSkipped:
		return nil, nil
	case r.env.HungUp() != nil:
		return nil, fmt.Errorf("%w before this remedy: repeat the command", r.env.HungUp())
	case step.Question != repair.NoQuestion && !cli.IsTerminal(r.env.In):
		return nil, repair.ErrUnconfirmed
	case step.Question == repair.CallerAsks:
		if err := r.ConfirmRemedy(ctx); err != nil {
			return nil, err
		}
	}

	switch c.Remedy.Action {
	case diagnosis.StartMembers:
		return r.start(ctx, c, known)
	case diagnosis.EndAlarm:
		return nil, r.endAlarm(ctx, c)
	}

	command := c.Remedy.Command()
	if c.Remedy.Action == diagnosis.Restore {
		command = command.With(r.Answers.Flags()...)
	}
	report, err := r.runCommand(ctx, command.With(step.Switches...))
	report.Cause = c.Report()
	r.Steps = append(r.Steps, report)
	return nil, err
}

// applyForRebuild implements [repair.Run.Apply].
func (r *repairRun) applyForRebuild(ctx context.Context, remedy repair.Remedy) (repair.StepReport, error) {
	switch remedy.(type) {
	case repair.RestoreRemedy:
		r.env.IsRebuilding = true
		defer func() { r.env.IsRebuilding = false }()
	case repair.ServiceRemedy:
		r.plain.In = strings.NewReader("") // without a terminal, init asks nothing
	}
	return r.runCommand(ctx, remedy.Command())
}

// start starts the members of a cause. After a question, it first makes sure that the disks still allow that.
func (r *repairRun) start(ctx context.Context, c diagnosis.Cause, known repair.Known) (map[string]string, error) {
	if !r.Yes || c.Remedy.Condition != "" {
		found, err := r.gather(ctx, known)
		isSame := func(now diagnosis.Cause) bool { return now.Kind == c.Kind && slices.Equal(now.Members, c.Members) }
		if err != nil || !slices.ContainsFunc(found.Causes, isSame) {
			return nil, err
		}
	}
	members, err := r.Cluster.MemberHosts()
	if err != nil {
		return nil, err
	}
	started, err := repair.Start(ctx, members, c.Members, r.Checked.Facts)
	if err != nil {
		return nil, &message.Error{Err: err, Offer: message.Of(message.After(message.FixCause))}
	}
	r.Steps, r.starting = append(r.Steps, repair.StepReport{Cause: c.Report()}), slices.Clone(c.Members)
	return started, nil
}

// endAlarm ends a CORRUPT alarm, if all members are proven equal.
func (r *repairRun) endAlarm(ctx context.Context, c diagnosis.Cause) error {
	client, err := r.Cluster.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	client.Follow(ctx)
	if err := client.DisarmCorrupt(ctx); err != nil {
		return &message.Error{Err: fmt.Errorf("the CORRUPT alarm stays: %w", err), Offer: message.Of(
			message.After(message.FixCause), message.Run("check", r.Cluster.Settings.Name).
				After("compare the members with etcdctl endpoint hashkv; if they are equal, run etcdctl alarm disarm"))}
	}
	r.Steps = append(r.Steps, repair.StepReport{Cause: c.Report()})
	r.say("  ok  all members have the same hash, and the alarm is ended")
	return nil
}

// runCommand runs the command of a remedy as if the person had typed it. The repair continues after a command that is
// partly done.
func (r *repairRun) runCommand(ctx context.Context, command message.Command) (repair.StepReport, error) {
	if r.flags.Given() {
		command = r.env.WithSource(command)
	} else {
		command = cli.WithOverrides(r.env.App, command)
	}

	args := slices.Concat(strings.Fields(command.Verb), command.Args)
	for _, f := range command.Flags {
		if args = append(args, f.Name); f.Value != "" {
			args[len(args)-1] += "=" + f.Value
		}
	}
	if r.ConfigFile != "" {
		args = append([]string{"-c", r.ConfigFile}, args...)
	}
	for _, name := range []string{"quiet", "verbose"} {
		if isSet, _ := r.env.Flags.GetBool(name); isSet {
			args = append(args, "--"+name)
		}
	}
	std := r.plain
	var output bytes.Buffer
	if r.env.JSON() {
		args, std.Out = append(args, "-o", "json"), &output
	}
	r.env.OfferInstead = func() *message.Offer { return r.offerNewDiagnosis(ctx) }
	var err error
	r.env.Reporter.Aside(func() { err = r.program(ctx, args, std, r.env.Bridge(r.Cluster)) })
	step := repair.StepReport{Command: r.env.Spell(command), Code: cli.ExitCode(err, 0)}
	_ = json.NewDecoder(&output).Decode(&step.Result) // without JSON, there is none
	if step.Code != exitcode.OK && step.Code != exitcode.Partly {
		return step, cli.CodeError{Code: step.Code}
	}
	return step, nil
}
