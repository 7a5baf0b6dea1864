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
	"github.com/requorum/requorum/setup"
)

type repairFlags struct {
	plan, yes bool
	gone      []string
	at, from  string
	dataDir   string
	source    wiring.SourceFlags

	answers    repair.RebuildAnswers
	successors []string
}

// namedSource returns the data that the flags choose for a restore.
func (f repairFlags) namedSource() diagnosis.Source { return diagnosis.Source{At: f.at, From: f.from} }

// A Program runs a whole command line with the connections of a repair, and reports its error.
type Program func(ctx context.Context, args []string, std cli.Streams, repairing *wiring.Target) error

// NewRepairCommand returns the command repair. Its remedies go through run, so that they meet the same refusals as
// commands that a person types.
func NewRepairCommand(env *wiring.Env, run Program) *cobra.Command {
	var f repairFlags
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
			r := &repairRun{repairFlags: f, program: run, plain: plain}
			return r.run(cmd.Context(), env)
		},
	}
	flags := cmd.Flags()
	cli.AddPlan(cmd, &f.plan, "show the causes and the plan of the first remedy, and change nothing")
	flags.BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation; other questions are still asked")
	flags.StringVar(&f.at, "at", "",
		"if a restore is needed, restore to this `POINT`: a backup ID, a revision, or a moment such as \"2h ago\"")
	flags.StringVar(&f.from, "from", "",
		"if a restore is needed, take the data from this `SOURCE`, such as file:PATH for a snapshot file")
	flags.StringArrayVar(&f.gone, "gone", nil,
		"the machine of member `NAME` is lost for good, so continue without it and its Patroni node; may be repeated")
	flags.StringArrayVar(&f.answers.Fenced, "fenced", nil,
		"if you have replaced the machine of member `NAME`: confirm that the old one is powered off for good; "+
			"may be repeated")
	flags.StringArrayVar(&f.answers.GivenUp, "accept-unverified", nil,
		"continue without the lost nodes of Patroni cluster `SCOPE`. If they had newer PostgreSQL data, it is lost; "+
			"may be repeated")
	flags.StringArrayVar(&f.successors, "successor", nil,
		"if the configuration is lost: give a member a new machine, as `OLD=ADDRESS`. To rename it too, write "+
			"OLD=NAME@ADDRESS; may be repeated")
	wiring.AddDataDir(flags, &f.dataDir)
	f.source.AddCluster(cmd)
	f.source.Restores = true
	return cmd
}

// A repairRun connects package repair with the terminal and the other commands.
type repairRun struct {
	*wiring.Target
	repairFlags
	program    Program
	plain      cli.Streams         // for the commands that it runs
	discovered *setup.FoundCluster // nil unless this call has written the only configuration
	rebuild    *rebuildRun         // nil unless the configuration was recovered, and the rebuild is open
	file       string              // the configuration of the remedies; "" if they find it themselves

	checked  *check.Result // the last one
	initial  *check.Result // the first one
	steps    []repairStep
	shown    []string // the causes that were printed
	starting []string // the members whose starts have no result yet
	emptied  string   // see findEmptied
}

func (r *repairRun) run(ctx context.Context, env *wiring.Env) (err error) {
	if _, err := history.ParseRef(r.at, cli.Now()); err != nil {
		return err
	}

	env.Handover = new(restore.Handover)
	recovered, err := findRecovered(ctx, env, &r.repairFlags)
	defer recovered.close()
	if err == nil {
		err = r.findTarget(ctx, env, recovered)
	}
	if err != nil {
		return err
	}
	if r.Settings.IsOutOfReach() {
		return r.Settings.Distribution.Refusal(r.Settings.Name)
	}
	r.OutliveHangup(r.Spool().Dir, r.Settings.Name)
	if r.from != "" {
		if err := r.ValidateRestore(cluster.RestoreRequest{From: r.from}); err != nil {
			return err
		}
	}

	if r.rebuild != nil {
		isDone, err := r.rebuild.prepare(ctx)
		if isDone || err != nil {
			return r.finishEarly(err)
		}
	}

	ctx, end := cluster.WaitOnce(ctx)
	defer end()
	if r.rebuild == nil || !r.rebuild.hasRestored {
		r.Target.SayAsking()
	}
	r.Target.AskAhead(ctx)
	result, err := repair.Repair{
		Gone: r.gone, Source: r.namedSource(), Plan: r.plan, LacksHosts: r.Target.LacksHosts(),
		Gather: r.gather, Show: r.showRemedy, Ask: r.askWhether, CheckGone: r.CheckGone, Apply: r.apply,
		Wait: func(ctx context.Context) error { return timeout.Sleep(ctx, 2*time.Second) },
	}.Run(ctx)
	if err != nil && !errors.Is(err, cli.ErrReported) {
		return err
	}
	if err == nil && r.rebuild != nil {
		if err := r.rebuild.finish(ctx, result); err != nil {
			return r.finishEarly(err)
		}
	}
	r.emptied = r.findEmptied(ctx)
	return r.finish(result, err)
}

// findTarget finds the cluster of the call. recovered can be nil.
func (r *repairRun) findTarget(ctx context.Context, env *wiring.Env, recovered *recoveredConfig) (err error) {
	if recovered != nil {
		if recovered.note != nil {
			r.rebuild = &rebuildRun{run: r, config: recovered, note: recovered.note}
		}
		r.file = recovered.file
		r.Target, err = recovered.load()
		return err
	}

	if len(r.successors) > 0 && len(r.source.Stores) == 0 { // with a store, there may be a way to recover one
		return errNoSuccessors()
	}
	if r.discovered, err = discoverUnlessConfigured(ctx, env, r.repairFlags); err != nil {
		return err
	}
	r.file = env.ConfigFile
	if r.Target, err = env.TargetOr(&r.source, env.Named); err != nil {
		return err
	}

	if err := r.refuseBesideConfiguration(ctx); err != nil || len(r.successors) == 0 {
		return err
	}
	return errNoSuccessors()
}

func errNoSuccessors() error {
	return message.Usage("--successor is for a configuration that is recovered from a backup; correct members in any other")
}

func errUnconfirmed() error {
	return message.NeedsYes("a repair must be confirmed: there is no terminal to ask on, so give --yes; --plan shows it")
}

func (r *repairRun) gather(ctx context.Context, known repair.Known) (_ diagnosis.Diagnosis, err error) {
	target := check.TargetOf(r.Cluster)
	target.Settles = !r.plan
	target.Preview = func(*check.Result) { r.Reporter.Say("Waiting for Patroni to elect a leader ...") }
	target.Repair = func(f *diagnosis.Facts) {
		f.Gone, f.Started = known.Gone, known.Started
		if r.discovered == nil {
			return
		}
		f.Stores.Unseen = nil // there are no backups but those of earlier repairs
		if !r.discovered.KnowsAgents() {
			f.Agents.Promote, f.Agents.PrimariesWait = true, false // a restore finds them in its source
		}
	}
	if r.Restorable() {
		target.Restorer = func(ctx context.Context) (*restore.Restorer, error) { return r.Diagnoser(ctx, known.Gone) }
	}
	if r.checked, err = check.Run(ctx, target, 0); err == nil {
		r.reportStarts(ctx)
	}
	if r.initial == nil {
		r.initial = r.checked
	}
	if err == nil && r.HasDefaultEndpoint && r.checked.IsUnrelated {
		err = r.refuseLocalEtcd(ctx, "the etcd on this machine shares no member and no address with "+r.Settings.Name)
	}
	return r.checked.Diagnosis, err
}

func (r *repairRun) askWhether(ctx context.Context, condition string) (bool, error) {
	if err := r.HungUp(); err != nil || r.plan || !cli.IsTerminal(r.In) {
		return false, err
	}
	r.Handover.Forget()
	return r.AskWhether(ctx, condition)
}

// apply carries out a remedy, after the question that it needs.
func (r *repairRun) apply(ctx context.Context, c diagnosis.Cause, known repair.Known) (map[string]string, error) {
	step := repair.Request{Plan: r.plan, Yes: r.yes}.ChooseStep(*c.Remedy)
	switch {
	case step.IsSkipped:
		return nil, nil
	case r.HungUp() != nil:
		return nil, fmt.Errorf("%w before this remedy: repeat the command", r.HungUp())
	case step.Question != repair.NoQuestion && !cli.IsTerminal(r.In):
		return nil, errUnconfirmed()
	case step.Question == repair.CallerAsks:
		if err := r.confirmRemedy(ctx); err != nil {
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
		command = command.With(r.answers.Flags()...)
	}
	return nil, r.runCommand(ctx, c.Report(), command.With(step.Switches...))
}

func (r *repairRun) confirmRemedy(ctx context.Context) (err error) {
	r.Handover.Forget()
	var confirmed bool
	if r.Reporter.Aside(func() { confirmed, err = r.AskName(ctx) }); err == nil && !confirmed {
		return restore.ErrDeclined
	}
	return err
}

// start starts the members of a cause. After a question, it first makes sure that the disks still allow that.
func (r *repairRun) start(ctx context.Context, c diagnosis.Cause, known repair.Known) (map[string]string, error) {
	if !r.yes || c.Remedy.Condition != "" {
		found, err := r.gather(ctx, known)
		isSame := func(now diagnosis.Cause) bool { return now.Kind == c.Kind && slices.Equal(now.Members, c.Members) }
		if err != nil || !slices.ContainsFunc(found.Causes, isSame) {
			return nil, err
		}
	}
	members, err := r.MemberHosts()
	if err != nil {
		return nil, err
	}
	started, err := repair.Start(ctx, members, c.Members, r.checked.Facts)
	if err != nil {
		return nil, &message.Error{Err: err, Offer: message.Of(message.After(cli.RepairCause))}
	}
	r.steps, r.starting = append(r.steps, repairStep{Cause: c.Report()}), slices.Clone(c.Members)
	return started, nil
}

// endAlarm ends a CORRUPT alarm, if all members are proven equal.
func (r *repairRun) endAlarm(ctx context.Context, c diagnosis.Cause) error {
	client, err := r.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	client.Follow(ctx)
	if err := client.DisarmCorrupt(ctx); err != nil {
		return &message.Error{Err: fmt.Errorf("the CORRUPT alarm stays: %w", err), Offer: message.Of(
			message.After(cli.RepairCause), message.Run("check", r.Settings.Name).
				After("compare the members with etcdctl endpoint hashkv; if they are equal, run etcdctl alarm disarm"))}
	}
	r.steps = append(r.steps, repairStep{Cause: c.Report()})
	r.say("  ok  all members have the same hash, and the alarm is ended")
	return nil
}

// runCommand runs the command of a remedy as if the person had typed it. The repair continues after a command that is
// partly done.
func (r *repairRun) runCommand(ctx context.Context, cause diagnosis.CauseReport, command message.Command) error {
	if r.source.Given() {
		command = r.WithSource(command)
	} else {
		command = cli.WithOverrides(r.App, command)
	}

	args := slices.Concat(strings.Fields(command.Verb), command.Args)
	for _, f := range command.Flags {
		if args = append(args, f.Name); f.Value != "" {
			args[len(args)-1] += "=" + f.Value
		}
	}
	if r.file != "" {
		args = append([]string{"-c", r.file}, args...)
	}
	for _, name := range []string{"quiet", "verbose"} {
		if isSet, _ := r.Flags.GetBool(name); isSet {
			args = append(args, "--"+name)
		}
	}
	std := r.plain
	var output bytes.Buffer
	if r.JSON() {
		args, std.Out = append(args, "-o", "json"), &output
	}
	r.OfferInstead = func() *message.Offer { return r.offerNewDiagnosis(ctx) }
	var err error
	r.Reporter.Aside(func() { err = r.program(ctx, args, std, r.Target) })
	step := repairStep{Cause: cause, Command: r.Spell(command), Code: cli.ExitCode(err, 0)}
	_ = json.NewDecoder(&output).Decode(&step.Result) // without JSON, there is none
	if r.steps = append(r.steps, step); step.Code != exitcode.OK && step.Code != exitcode.Partly {
		return cli.CodeError{Code: step.Code}
	}
	return nil
}
