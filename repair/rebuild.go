package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/setup"
)

// A Rebuild is the part of a repair that follows a recovered configuration, until the cluster is protected again.
// prepare comes before the ordinary repair, and finish after it. A note beside the configuration
// lets a later run continue.
type Rebuild struct {
	Cause       diagnosis.CauseReport // of its steps
	HasRestored bool                  // this run has attempted the restore; after its failure, the run ends
	// LacksClients means that the restore has ended, and could not prove that all clients are back with their data.
	LacksClients bool
	IsComplete   bool
	LossRun      string   // the restore of this run, if its clients may lack data
	Todo         []string // what only the operator can do

	run     *Run
	config  *recoveredConfig
	note    *setup.RebuildNote
	service serviceConsent
}

// HasNewMachines reports whether this run or an earlier one has begun to restore on new machines.
func (b *Rebuild) HasNewMachines() bool { return b.note.HasNewMachines }

// ChartLacksSigner reports whether the Helm chart must be told to trust the signing key of this machine.
func (b *Rebuild) ChartLacksSigner() bool { return b.note.ChartSigns && b.note.NewSigner != "" }

// newMachines is the kind of the cause of a rebuild's steps.
const newMachines diagnosis.Kind = "new_machines"

// prepare asks the questions of the rebuild, and then restores the cluster if all machines are new. isDone reports that
// the call ends after its plan.
func (b *Rebuild) prepare(ctx context.Context) (isDone bool, err error) {
	r := b.run
	b.Cause = diagnosis.CauseReport{Kind: newMachines, What: "the configuration was recovered"}
	if !r.Cluster.Restorable() || r.Cluster.Settings.StatefulSet != nil {
		return false, b.beginOrdinary(ctx)
	}

	facts, err := b.findMachines(ctx)
	if err != nil {
		return false, err
	}
	plan := PlanRebuild(facts)
	if plan.Task != "" {
		return false, errors.Join(b.begin(), b.describeTask(plan, facts))
	}
	if len(plan.Steps) == 0 || b.isOrdinaryForScript(plan, facts) {
		return false, b.beginOrdinary(ctx)
	}

	if err := b.findEndpoint(ctx, plan); err != nil {
		return false, err
	}
	needed := RebuildAnswers{Fenced: b.note.OldMembers, GivenUp: plan.GivenUp}
	b.showPlan(ctx, plan, facts)
	if r.Plan {
		return true, b.take(ctx, plan.Steps[0], plan, needed, planning)
	}
	if err := b.askAhead(ctx, plan, needed); err != nil {
		return false, err
	}

	b.note.HasNewMachines = true
	if err := b.begin(); err != nil {
		return false, err
	}
	for _, step := range plan.Steps {
		m := asking
		if r.Yes || step != RestoreEtcd || plan.IsRestoreConfirmedAhead {
			m = confirmed
		}
		if err := b.take(ctx, step, plan, needed, m); err != nil {
			return false, err
		}
	}
	return false, b.reload() // with the files that the steps have written
}

// askAhead asks about the old machines and the service, and has the plan confirmed. A restore that is the first step
// asks for that itself, after its own plan.
func (b *Rebuild) askAhead(ctx context.Context, plan RebuildPlan, needed RebuildAnswers) error {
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

	if !r.Yes && plan.Steps[0] != RestoreEtcd {
		if err := r.confirmRemedy(ctx); err != nil {
			return err
		}
	}
	if r.Console.CanAnswer() && len(plan.SetAside) > 0 && !plan.Resumes {
		return b.checkStillEmpty(ctx)
	}
	return nil
}

// beginOrdinary leaves the cluster to the ordinary repair.
func (b *Rebuild) beginOrdinary(ctx context.Context) error {
	if err := b.begin(); err != nil {
		return err
	}
	return b.askAboutService(ctx, b.fencedMembers())
}

// fencedMembers returns the members whose old machines stay off, as this call or an earlier one was told.
func (b *Rebuild) fencedMembers() []string {
	if b.note.HasNewMachines {
		return b.note.OldMembers
	}
	return nil
}

// checkStillEmpty returns an error if the machines have got keys while a question waited.
func (b *Rebuild) checkStillEmpty(ctx context.Context) error {
	facts, err := b.gather(ctx)
	if err == nil && !facts.AreAllNew() {
		return errors.New("a client has written to the empty etcd meanwhile, so it is not set aside: repeat this command")
	}
	return err
}

func (b *Rebuild) begin() error {
	b.note.IsInRepair = true
	return b.config.saveNote()
}

func (b *Rebuild) reload() error {
	c, err := b.config.load()
	if err == nil {
		b.run.Cluster = c
	}
	return err
}

// isOrdinaryForScript reports whether a script has called repair after config recover, for machines with the old
// addresses. The ordinary repair restores these without a question.
func (b *Rebuild) isOrdinaryForScript(plan RebuildPlan, facts RebuildFacts) bool {
	r := b.run
	isScript := !r.Console.CanAnswer() && len(r.Source.Stores) == 0 && len(r.Answers.Flags()) == 0
	isBlank := func(m Machine) bool { return m.Uninstalled != "" }
	needsSetUp := facts.LacksSecrets || slices.ContainsFunc(facts.Machines, isBlank)
	isPlain := !needsSetUp && len(plan.SetAside) == 0 && len(plan.GivenUp) == 0
	return isScript && isPlain && !b.note.HasNewMachines && len(b.note.Successors) == 0
}

func (b *Rebuild) gather(ctx context.Context) (RebuildFacts, error) {
	r := b.run
	members, err := b.members()
	if err != nil {
		return RebuildFacts{}, err
	}

	site := SiteOf(r.Cluster)
	facts := RebuildFacts{Machines: site.InspectMachines(ctx, members), HasFiles: len(r.Cluster.Settings.Files) > 0,
		LacksSecrets: b.requireSecrets() != nil, HasBegun: b.note.HasNewMachines}

	isUnreached := func(m Machine) bool { return m.Unreached != "" }
	needsScopes := (facts.AreAllNew() || facts.HasBegun) && !slices.ContainsFunc(facts.Machines, isUnreached)
	for _, a := range r.Cluster.Settings.Agents {
		if a.Patroni != nil && needsScopes {
			facts.Scopes = append(facts.Scopes, site.InspectScope(ctx, a.Name(), setting.Texts(a.Patroni.REST)))
		}
	}
	return facts, context.Cause(ctx)
}

// members returns those that --gone does not give up.
func (b *Rebuild) members() ([]hostapi.Placed, error) {
	members, err := b.run.Cluster.MemberHosts()
	return slices.DeleteFunc(members, func(m hostapi.Placed) bool { return slices.Contains(b.run.Gone, m.Name) }), err
}

func (b *Rebuild) requireSecrets() error {
	r := b.run
	return r.Cluster.Config.Require(r.Cluster.Key("tls"), r.Cluster.Key("password_file"))
}

// confirmOldMachines returns an error unless flags or a person give the needed answers.
func (b *Rebuild) confirmOldMachines(ctx context.Context, needed RebuildAnswers) error {
	r := b.run
	if err := r.Cluster.CheckGone(ctx, r.Gone); err != nil {
		return err
	}

	if !r.Answers.Cover(needed) {
		if isTrue, err := r.askWhether(ctx, needed.Condition()); err != nil || !isTrue {
			return cmp.Or(err, needed.Refusal())
		}
	}
	if !r.Yes && !r.Console.CanAnswer() {
		return errUnconfirmed
	}
	return nil
}

// take takes one step. A restore whose clients are not all proven lets the rebuild continue, if it has ended.
func (b *Rebuild) take(ctx context.Context, step RebuildStep, plan RebuildPlan, needed RebuildAnswers, m mode) error {
	r := b.run
	if err := r.Console.HungUp(); err != nil {
		return fmt.Errorf("%w before this step: repeat the command", err)
	}

	switch step {
	case WriteFiles:
		_, err := b.apply(ctx, r.newFilesRemedy(m))
		return err
	case RunKubeadm:
		return b.onMembers(ctx, hostapi.ActInstall, "kubeadm init has run")
	}

	code, err := b.apply(ctx, r.newRebuildRemedy(plan, needed, m))
	b.HasRestored, b.LacksClients = true, code == exitcode.Agents
	if !b.LacksClients {
		return err
	}

	facts, gatherErr := b.gather(ctx)
	isEnded := !slices.ContainsFunc(facts.Machines, func(m Machine) bool { return m.HasOpenRun })
	if gatherErr == nil && isEnded {
		return nil
	}
	return err
}

// apply has a remedy applied, and returns its exit code. It reads the configuration anew first, because an earlier step
// can have written the files that it names.
func (b *Rebuild) apply(ctx context.Context, remedy Remedy) (code int, _ error) {
	if err := b.reload(); err != nil {
		return exitcode.Of(err), err
	}
	return b.run.applyRemedy(ctx, b.Cause, remedy)
}

// onMembers does an action on the machines of all members, and prints its result.
func (b *Rebuild) onMembers(ctx context.Context, action hostapi.Action, result string) error {
	members, err := b.members()
	if err == nil {
		err = ApplyOnHosts(ctx, members, action)
	}
	if err != nil {
		return &message.Error{Err: err, Offer: message.Of(message.After(message.FixCause))}
	}

	if result != "" {
		b.run.Console.Say("  ok  %s", result)
	}
	return nil
}
