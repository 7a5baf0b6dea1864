package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/repair"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/summary"
	"github.com/requorum/requorum/setup"
)

// This file brings the cluster to new machines, before the ordinary repair checks the result.

// A rebuildRun is a repair with a recovered configuration, until the cluster is protected again.
type rebuildRun struct {
	run    *repairRun
	config *recoveredConfig
	note   *setup.RebuildNote

	cause       diagnosis.CauseReport // of its steps
	restoreCode int                   // the exit code of its restore
	hasRestored bool                  // this call has run the restore; after its failure, the call ends
	service     serviceConsent
	lossRun     string // the restore of this call, if its clients may lack data
	isComplete  bool
	todo        []string // what only a person can do
}

// newMachines is the kind of the cause of a rebuild's steps.
const newMachines diagnosis.Kind = "new_machines"

// prepare asks the questions of the rebuild, and then restores the cluster if all machines are new. isDone reports that
// the call ends after its plan.
func (b *rebuildRun) prepare(ctx context.Context) (isDone bool, err error) {
	r := b.run
	b.cause = diagnosis.CauseReport{Kind: newMachines, What: "the configuration was recovered"}
	if !r.Restorable() || r.Settings.StatefulSet != nil {
		return false, b.beginOrdinary(ctx)
	}

	facts, err := b.findMachines(ctx)
	if err != nil {
		return false, err
	}
	plan := repair.PlanRebuild(facts)
	if plan.Task != "" {
		return false, errors.Join(b.begin(), b.describeTask(plan, facts))
	}
	if len(plan.Steps) == 0 || b.isOrdinaryForScript(plan, facts) {
		return false, b.beginOrdinary(ctx)
	}

	needed := repair.RebuildAnswers{Fenced: b.note.OldMembers, GivenUp: plan.GivenUp}
	b.showPlan(ctx, plan, facts)
	if r.plan {
		return true, b.take(ctx, plan.Steps[0], plan, needed, message.Switch("--plan"))
	}
	if err := b.askAhead(ctx, plan, needed); err != nil {
		return false, err
	}

	b.note.HasNewMachines = true
	if err := b.begin(); err != nil {
		return false, err
	}
	for _, step := range plan.Steps {
		var switches []message.Flag
		if r.yes || step != repair.RestoreEtcd || plan.IsRestoreConfirmedAhead {
			switches = append(switches, message.Switch("--yes"))
		}
		if err := b.take(ctx, step, plan, needed, switches...); err != nil {
			return false, err
		}
	}
	return false, b.reload() // with the files that the steps have written
}

// askAhead asks about the old machines and the service, and has the plan confirmed. A restore that is the first step
// asks for that itself, after its own plan.
func (b *rebuildRun) askAhead(ctx context.Context, plan repair.RebuildPlan, needed repair.RebuildAnswers) error {
	r := b.run
	if err := b.confirmOldMachines(ctx, needed); err != nil {
		return err
	}

	// After the question about an unsigned configuration, this one would be the fourth.
	if !b.config.wasConfirmed {
		if err := b.askAboutService(ctx, b.note.OldMembers); err != nil {
			return err
		}
	}

	if !r.yes && plan.Steps[0] != repair.RestoreEtcd {
		if err := r.confirmRemedy(ctx); err != nil {
			return err
		}
	}
	if cli.IsTerminal(r.In) && len(plan.SetAside) > 0 && !plan.Resumes {
		return b.checkStillEmpty(ctx)
	}
	return nil
}

// beginOrdinary leaves the cluster to the ordinary repair.
func (b *rebuildRun) beginOrdinary(ctx context.Context) error {
	if err := b.begin(); err != nil {
		return err
	}
	return b.askAboutService(ctx, b.fencedMembers())
}

// fencedMembers returns the members whose old machines stay off, as this call or an earlier one was told.
func (b *rebuildRun) fencedMembers() []string {
	if b.note.HasNewMachines {
		return b.note.OldMembers
	}
	return nil
}

// checkStillEmpty returns an error if the machines have got keys while a question waited.
func (b *rebuildRun) checkStillEmpty(ctx context.Context) error {
	facts, err := b.gather(ctx)
	if err == nil && !facts.AreAllNew() {
		return errors.New("a client has written to the empty etcd meanwhile, so it is not set aside: repeat this command")
	}
	return err
}

func (b *rebuildRun) begin() error {
	b.note.IsInRepair = true
	return b.config.saveNote()
}

func (b *rebuildRun) reload() (err error) {
	t, err := b.config.load()
	if err == nil {
		b.run.Target = t
	}
	return err
}

// isOrdinaryForScript reports whether a script has called repair after config recover, for machines with the old
// addresses. The ordinary repair restores these without a question.
func (b *rebuildRun) isOrdinaryForScript(plan repair.RebuildPlan, facts repair.RebuildFacts) bool {
	r := b.run
	isScript := !cli.IsTerminal(r.In) && len(r.source.Stores) == 0 && len(r.answers.Flags()) == 0
	isBlank := func(m repair.Machine) bool { return m.Uninstalled != "" }
	needsSetUp := facts.LacksSecrets || slices.ContainsFunc(facts.Machines, isBlank)
	isPlain := !needsSetUp && len(plan.SetAside) == 0 && len(plan.GivenUp) == 0
	return isScript && isPlain && !b.note.HasNewMachines && len(b.note.Successors) == 0
}

// findMachines returns the facts, after it has put the successors of lost machines into the configuration.
func (b *rebuildRun) findMachines(ctx context.Context) (facts repair.RebuildFacts, err error) {
	r := b.run
	if err := b.placeSuccessors(ctx, r.successors); err != nil {
		return facts, err
	}
	r.Reporter.Say("Asking the machines of %s ...", r.Settings.Name)
	if facts, err = b.gather(ctx); err != nil || !facts.AreAllNew() || b.isKubernetes() {
		return facts, err
	}

	answers, err := b.askForSuccessors(ctx, facts)
	if err == nil && len(answers) > 0 {
		if err = b.placeSuccessors(ctx, answers); err == nil {
			facts, err = b.gather(ctx)
		}
	}
	if err != nil || !facts.AreAllNew() {
		return facts, err
	}

	// The etcd on a new machine knows its name and its address.
	var found []setup.Successor
	for _, m := range facts.Machines {
		i := slices.IndexFunc(r.Settings.Members, func(c config.Member) bool { return c.Name == m.Member })
		if s, differs := setup.FindSuccessor(r.Settings.Members[i], m.Name, m.PeerURLs); differs {
			found = append(found, s)
		}
	}
	if len(found) == 0 {
		return facts, nil
	}
	if err := b.editMembers(ctx, found); err != nil {
		return facts, err
	}
	return b.gather(ctx)
}

func (b *rebuildRun) isKubernetes() bool {
	cl := b.run.Settings
	return len(cl.ControlPlane) > 0 ||
		slices.ContainsFunc(cl.Members, func(m config.Member) bool { return m.ServiceProperties().HasControlPlane })
}

// askForSuccessors asks where the machines are that cannot be reached. It returns values of --successor.
func (b *rebuildRun) askForSuccessors(ctx context.Context, facts repair.RebuildFacts) (answers []string, err error) {
	r := b.run
	if !cli.IsTerminal(r.In) {
		return nil, nil
	}

	for _, m := range facts.Machines {
		if m.Unreached == "" {
			continue
		}
		r.say("The machine of %s is not reached: %s", m.Member, message.SafeLine(m.Unreached))

		var address string
		r.Reporter.Aside(func() {
			address, err = r.Ask(ctx, "Address of the new machine for "+message.SafeLine(m.Member)+", or Enter to keep it: ")
		})
		if err != nil {
			return nil, err
		}
		if address != "" {
			answers = append(answers, m.Member+"="+address)
		}
	}
	return answers, nil
}

// placeSuccessors applies the values of --successor that no earlier call has applied.
func (b *rebuildRun) placeSuccessors(ctx context.Context, values []string) error {
	var successors []setup.Successor
	for _, value := range values {
		s, err := setup.ParseSuccessor(value)
		switch {
		case err != nil:
			return message.Usage("--successor %s: %v", value, err)
		case b.isKubernetes():
			return message.Usage("--successor %s: the certificates and Nodes of Kubernetes need the old names and addresses",
				value)
		case !slices.Contains(b.note.Successors, value):
			successors = append(successors, s)
			b.note.Successors = append(b.note.Successors, value)
		}
	}
	return b.editMembers(ctx, successors)
}

// refuseServingPredecessors returns an error if a machine that gets a successor still answers. Afterwards the
// configuration has only the new address, and a restore there would create a second cluster.
func (b *rebuildRun) refuseServingPredecessors(ctx context.Context, successors []setup.Successor) error {
	var old []string
	for _, m := range b.run.Settings.Members {
		if slices.ContainsFunc(successors, func(s setup.Successor) bool { return s.Moves(m) }) {
			old = append(old, string(m.ClientURL))
		}
	}

	serving := repair.SiteOf(b.run.Target.Cluster).FindServing(ctx, old)
	if len(serving) == 0 {
		return nil
	}
	return agents.Refusal{
		What: "the old machine still answers at " + strings.Join(serving, ", "),
		Risk: "a restore on its successor creates a second cluster, which lacks the last writes",
	}.Offering(message.Paste(b.run.Repeat(nil, "successor")).OnlyIf("you keep the old machine"),
		message.After("take a backup, and stop etcd on the old machine for good"))
}

func (b *rebuildRun) editMembers(ctx context.Context, successors []setup.Successor) error {
	r := b.run
	if err := b.refuseServingPredecessors(ctx, successors); err != nil {
		return err
	}

	here := setup.Machine{Name: cluster.Hostname(), HasAddress: func(address string) bool {
		return !network.IsLoopbackHost(address) && network.IsOwnAddress(address)
	}}
	text, err := setup.PlaceSuccessors(b.config.text, r.Settings, successors, here)
	if err != nil {
		return message.Usage("--successor: %v", err)
	}
	if slices.Equal(text, b.config.text) {
		return nil
	}

	if _, err := config.ParseTolerant(b.config.file, text, os.LookupEnv); err != nil {
		return errors.Join(fmt.Errorf("with the new machines, %s would be invalid", b.config.file), err)
	}
	if !slices.Equal(b.startCommands(text), b.startCommands(b.config.text)) {
		b.note.HasNewCommands = true
	}
	if err := errors.Join(b.config.replace(text), b.config.saveNote()); err != nil {
		return err
	}
	for _, s := range successors {
		r.say("%s becomes %s.", s.Old, s.Describe())
	}
	return b.reload()
}

func (b *rebuildRun) startCommands(configText []byte) []string {
	return config.NewEdit(configText, b.run.Settings.Name).StartCommands()
}

func (b *rebuildRun) gather(ctx context.Context) (repair.RebuildFacts, error) {
	r := b.run
	members, err := b.members()
	if err != nil {
		return repair.RebuildFacts{}, err
	}

	site := repair.SiteOf(r.Target.Cluster)
	facts := repair.RebuildFacts{Machines: site.InspectMachines(ctx, members), HasFiles: len(r.Settings.Files) > 0,
		LacksSecrets: b.requireSecrets() != nil, HasBegun: b.note.HasNewMachines}

	isUnreached := func(m repair.Machine) bool { return m.Unreached != "" }
	needsScopes := (facts.AreAllNew() || facts.HasBegun) && !slices.ContainsFunc(facts.Machines, isUnreached)
	for _, a := range r.Settings.Agents {
		if a.Patroni != nil && needsScopes {
			facts.Scopes = append(facts.Scopes, site.InspectScope(ctx, a.Name(), setting.Texts(a.Patroni.REST)))
		}
	}
	return facts, context.Cause(ctx)
}

// members returns those that --gone does not give up.
func (b *rebuildRun) members() ([]hostapi.Placed, error) {
	members, err := b.run.MemberHosts()
	return slices.DeleteFunc(members, func(m hostapi.Placed) bool { return slices.Contains(b.run.gone, m.Name) }), err
}

func (b *rebuildRun) requireSecrets() error {
	r := b.run
	return r.Config.Require(r.Key("tls"), r.Key("password_file"))
}

// describeTask returns the error that names the one thing which a person must do.
func (b *rebuildRun) describeTask(plan repair.RebuildPlan, facts repair.RebuildFacts) error {
	subjects := strings.Join(plan.Subjects, ", ")
	var details []string
	for _, m := range facts.Machines {
		if slices.Contains(plan.Subjects, m.Member) {
			details = append(details, message.SafeLine(cmp.Or(m.Unreached, m.Uninstalled)))
		}
	}

	var what string
	var choices []message.Choice
	switch plan.Task {
	case repair.AllowLogin:
		what = "no login on the machine of " + subjects
		choices = append(choices, message.After("start the new machines, and log in on each once with ssh"))
		if !b.isKubernetes() {
			var values []string
			for _, name := range plan.Subjects {
				values = append(values, name+"=ADDRESS")
			}
			choices = append(choices, message.Repeat(message.Each("--successor", values...)...).
				OnlyIf("the new machines have other addresses"))
		}
	case repair.InstallEtcd:
		what = "etcd is not installed on the machine of " + subjects
		choices = append(choices, message.After("install etcd there, and none of its clients"))
	case repair.ProvideSecrets:
		what = "this machine lacks files for the login to etcd"
		problems, _ := errors.AsType[config.Problems](b.requireSecrets())
		for _, p := range problems {
			details = append(details, message.SafeLine(p.Key+": "+p.What))
		}
		choices = append(choices, message.After("put these files in place, or correct their paths in "+b.config.file))
	case repair.RestorePostgres:
		what = "no node of " + subjects + " has data of PostgreSQL"
		choices = append(choices,
			message.After("restore PostgreSQL's own backup on one node, and start Patroni on every node"))
	case repair.StartPatroni:
		what = "etcd serves, and no node of " + subjects + " answers"
		choices = append(choices, message.After("start Patroni on every node"))
	}

	lines := append([]string{what}, slices.Compact(details)...)
	return &message.Error{Err: errors.New(strings.Join(lines, "\n  ")), Offer: message.Of(choices...)}
}

func (b *rebuildRun) showPlan(ctx context.Context, plan repair.RebuildPlan, facts repair.RebuildFacts) {
	r := b.run
	for _, m := range facts.Machines {
		b.cause.Members = append(b.cause.Members, m.Member)
	}
	b.cause.What = "the machines are new: there is no data on " + strings.Join(b.cause.Members, ", ")
	if plan.Resumes {
		b.cause.What = "the restore on the new machines is unfinished"
	}

	var lines []string
	for _, step := range plan.Steps {
		switch {
		case step == repair.WriteFiles:
			lines = append(lines, "write the certificates and keys of the backup")
		case step == repair.RunKubeadm:
			lines = append(lines, "run kubeadm init on "+strings.Join(facts.Stacked(), ", ")+", without starting an empty etcd")
		case len(plan.SetAside) > 0:
			lines = append(lines, b.describeRestore(ctx, plan)+", and set aside the empty one on "+
				strings.Join(plan.SetAside, ", "))
		default:
			lines = append(lines, b.describeRestore(ctx, plan))
		}
	}
	if len(facts.Stacked()) > 0 {
		lines = append(lines, "let each kubelet renew its certificate")
	}
	if slices.ContainsFunc(facts.Machines, func(m repair.Machine) bool { return m.HasUnit }) {
		lines = append(lines, "enable etcd's unit")
	}
	if len(r.Settings.ControlPlane) > 0 {
		lines = append(lines, "stop for the installer of the control plane")
	}
	if setup.ServiceFor(b.config.file) != nil && !b.note.IsFromPod {
		lines = append(lines, "start requorum's service, if you agree")
	}

	r.say("Cause:  %s.\nRepair: %s.", b.cause.What, strings.Join(lines, "; "))

	if b.note.HasNewCommands {
		r.say("With the new names and addresses, etcd is started by:")
		for _, command := range b.startCommands(b.config.text) {
			r.say("  %s", message.SafeLine(command))
		}
	}
}

// describeRestore names the source of the restore, unless the restore shows its plan before its confirmation.
func (b *rebuildRun) describeRestore(ctx context.Context, plan repair.RebuildPlan) string {
	r := b.run
	if !plan.IsRestoreConfirmedAhead {
		return "restore etcd"
	}
	if r.at != "" || r.from != "" {
		return "restore etcd from " + message.SafeLine(r.namedSource().Describe())
	}

	newest, isKnown := r.Target.LatestBackup(ctx)
	if !isKnown {
		return "restore etcd from its newest backup"
	}
	return fmt.Sprintf("restore etcd from backup %s (%s) and any later writes", newest.ID,
		summary.FormatAgo(newest.Time, cli.Now()))
}

// confirmOldMachines returns an error unless flags or a person give the needed answers.
func (b *rebuildRun) confirmOldMachines(ctx context.Context, needed repair.RebuildAnswers) error {
	r := b.run
	if err := r.CheckGone(ctx, r.gone); err != nil {
		return err
	}

	if !r.answers.Cover(needed) {
		if isTrue, err := r.askWhether(ctx, needed.Condition()); err != nil || !isTrue {
			return cmp.Or(err, needed.Refusal())
		}
	}
	if !r.yes && !cli.IsTerminal(r.In) {
		return errUnconfirmed()
	}
	return nil
}

// take takes one step. A restore whose clients are not all proven lets the rebuild continue, if it has ended.
func (b *rebuildRun) take(ctx context.Context, step repair.RebuildStep, plan repair.RebuildPlan,
	needed repair.RebuildAnswers,
	switches ...message.Flag) error {
	r := b.run
	if err := r.HungUp(); err != nil {
		return fmt.Errorf("%w before this step: repeat the command", err)
	}

	switch step {
	case repair.WriteFiles:
		files := message.Run("restore-files", r.Settings.Name).With(message.Each("--without", r.gone...)...)
		if isStored := r.from == "" || strings.HasPrefix(r.from, "store"); isStored && r.at != "" {
			files = files.With(message.At(r.at))
		}
		return r.runCommand(ctx, b.cause, files.Command.With(switches...))
	case repair.RunKubeadm:
		return b.onMembers(ctx, hostapi.ActInstall, "kubeadm init has run")
	}

	remedy := diagnosis.Remedy{Action: diagnosis.Restore, Cluster: r.Settings.Name, Gone: r.gone,
		Source: r.namedSource(), Flags: slices.Concat(needed.Flags(), switches)}
	if len(plan.SetAside) > 0 {
		remedy.Flags = append(remedy.Flags, message.Flag{Name: "--replace-healthy", Value: r.Settings.Name})
	}
	r.IsRebuilding = true
	err := r.runCommand(ctx, b.cause, remedy.Command())
	r.IsRebuilding = false
	b.restoreCode, b.hasRestored = cli.ExitCode(err, 0), true
	if b.restoreCode != exitcode.Agents {
		return err
	}

	facts, gatherErr := b.gather(ctx)
	isEnded := !slices.ContainsFunc(facts.Machines, func(m repair.Machine) bool { return m.HasOpenRun })
	if gatherErr == nil && isEnded {
		return nil
	}
	return err
}

// onMembers does an action on the machines of all members, and prints its result.
func (b *rebuildRun) onMembers(ctx context.Context, action hostapi.Action, result string) error {
	members, err := b.members()
	if err == nil {
		err = repair.ApplyOnHosts(ctx, members, action)
	}
	if err != nil {
		return &message.Error{Err: err, Offer: message.Of(message.After(cli.RepairCause))}
	}

	if result != "" {
		b.run.say("  ok  %s", result)
	}
	return nil
}
