package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/repair"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage/catalog"
)

// This file protects a cluster again that serves, and lists what is left for a person.

// agentPatience is how long the last check watches the clients, as status does.
const agentPatience = 30 * time.Second

// finish completes the rebuild if the cluster that serves continues the recovered history. An attempt to restore proves
// nothing, because a client can write to the empty etcd after its failure.
func (b *rebuildRun) finish(ctx context.Context, result repair.Result) error {
	r, members := b.run, b.run.checked.Facts.Members
	if err := b.noteRestoredCluster(result); err != nil {
		return err
	}
	isOther := func(c diagnosis.Cause) bool {
		return c.Kind != diagnosis.Gone && c.Kind != diagnosis.ScopeWithoutLeader
	}
	if result.Quorum != decide.QuorumYes || slices.ContainsFunc(result.Causes, isOther) {
		return nil
	}

	var lines []catalog.Line
	repo, unread := r.Repository(ctx)
	if unread == nil {
		h := history.Load(ctx, repo)
		lines, unread = h.Lines, h.LinesErr
	}

	isRestored := repair.ServesRestoredData(members, lines, b.note.RestoredCluster)
	isNewlyRestored := isRestored && b.note.HasNewMachines
	switch {
	case len(result.Uncompared) > 0 && !isNewlyRestored: // the ordinary repair reports that
		return nil
	case !isRestored && !repair.ServesStoredHistory(members, lines):
		return cmp.Or(unread, b.refuseOtherCluster())
	case r.plan:
		return nil
	}
	return b.complete(ctx)
}

// noteRestoredCluster saves the id of the cluster that serves, if this call has restored it.
func (b *rebuildRun) noteRestoredCluster(result repair.Result) error {
	if !b.hasRestored && !slices.ContainsFunc(result.Applied, isRestore) {
		return nil
	}

	b.note.RestoredCluster = repair.ServingCluster(b.run.checked.Facts.Members)
	return b.config.saveNote()
}

// refuseOtherCluster returns the error for a cluster that has no history in the stores. So it is when a client has
// written to the empty etcd of a successor, whose other address hides the loss from the ordinary repair.
func (b *rebuildRun) refuseOtherCluster() error {
	r := b.run
	name := r.Settings.Name
	restoreBackup := message.Run("restore", name).With(message.From("store"),
		message.Flag{Name: "--replace-healthy", Value: name}, message.Switch("--other-cluster"))
	keepPresent := "take a backup, confirm its line with " + r.Mention("lines accept", name) + ", and repeat this command"
	return agents.Refusal{
		What: "the etcd that serves has keys, and is another cluster than the one in the backups of " + name,
		Risk: "its clients work without the old data",
	}.Offering(restoreBackup.OnlyIf("the old machines stay off, and you want their data").Losing("the present keys"),
		message.After(keepPresent).OnlyIf("this etcd has the right data"))
}

// complete takes the steps after the restore. Each can be repeated.
func (b *rebuildRun) complete(ctx context.Context) (err error) {
	r, wait := b.run, time.Duration(0)
	if b.note.HasNewMachines {
		if err := b.onMembers(ctx, hostapi.ActEnable, ""); err != nil {
			return err
		}
		if err := b.awaitInstaller(ctx); err != nil {
			return err
		}
		wait = agentPatience
	}

	if err := b.protect(ctx); err != nil {
		return err
	}
	b.lossRun = b.findLossRun(ctx)
	b.listKeys(ctx)

	if err := b.reload(); err != nil { // with the secrets that init has saved
		return err
	}
	if wait > 0 && len(r.Settings.Agents) > 0 {
		r.Reporter.Say("Watching the clients renew their leases ...")
	}
	if r.checked, err = check.Run(ctx, check.TargetOf(r.Cluster), wait); err != nil {
		return err
	}
	b.isComplete = true
	return setup.RemoveRebuildNote(b.config.file)
}

// awaitInstaller returns the task for a person until each machine of an external control plane has its API server.
func (b *rebuildRun) awaitInstaller(ctx context.Context) error {
	r := b.run
	machines, uninstalled, err := b.findUninstalled(ctx)
	if err != nil || len(uninstalled) == 0 {
		return err
	}

	var names []string
	for _, m := range uninstalled {
		names = append(names, m.Name)
	}
	task := "run your installer for the control plane on the machine of " + names[0] + " only"
	if len(uninstalled) < len(machines) {
		r.Reporter.Say("Waiting until Kubernetes lets %s join again ...", strings.Join(names, ", "))
		if err := repair.AwaitNotReady(ctx, uninstalled, b.readNodes); err != nil {
			return err
		}
		task = "run your whole installer"
	}

	return &message.Error{Offer: message.Of(message.After(task)),
		Err: fmt.Errorf("%w: etcd has its data, and %s no API server yet", restore.ErrPartly, haveOrHas(names))}
}

// findUninstalled returns the machines of an external control plane, and those of them that have no API server.
func (b *rebuildRun) findUninstalled(ctx context.Context) (all, uninstalled []hostapi.Placed, err error) {
	r := b.run
	if all, err = r.Place(r.Settings.ControlPlaneMachines()); err != nil {
		return nil, nil, err
	}
	all = slices.DeleteFunc(all, func(m hostapi.Placed) bool { return slices.Contains(r.gone, m.Name) })
	uninstalled, err = repair.FindUninstalled(ctx, all)
	return all, uninstalled, err
}

func haveOrHas(names []string) string {
	if len(names) == 1 {
		return names[0] + " has"
	}
	return strings.Join(names, ", ") + " have"
}

func (b *rebuildRun) readNodes(ctx context.Context) ([]*mvccpb.KeyValue, error) {
	return b.readObjects(ctx, "minions")
}

// readObjects returns the objects of Kubernetes in one directory of etcd.
func (b *rebuildRun) readObjects(ctx context.Context, dir string) ([]*mvccpb.KeyValue, error) {
	client, err := b.run.Dial()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return client.Get(ctx, b.run.Settings.KubernetesPrefixes()[0]+dir+"/")
}

// findLossRun returns the restore of this call if its clients may lack data, and otherwise "".
func (b *rebuildRun) findLossRun(ctx context.Context) string {
	repo, err := b.run.Repository(ctx)
	if !b.hasRestored || err != nil {
		return ""
	}

	restores, _ := repo.Restores(ctx) // the last check reports what cannot be read
	for _, v := range check.OpenVerdicts(restores, history.Load(ctx, repo).Snaps) {
		if v.MayHaveLoss && v.Ended.After(b.run.Began) {
			return v.Run
		}
	}
	return ""
}

// listKeys adds who must learn of this machine's signing key.
func (b *rebuildRun) listKeys(ctx context.Context) {
	cl := b.run.Settings
	if b.note.NewSigner == "" {
		return
	}

	b.todo = append(b.todo, setup.DescribeNewSigner(string(cl.IdentityFile), b.note.NewSigner))
	if b.note.ChartSigns {
		b.todo = append(b.todo, "Let the Helm chart trust this machine. "+
			setup.DescribeChartUpgrade(b.findChart(ctx), cl.Signers))
	}
}

// remindOfChart leads back to an unfinished rebuild, because a restore by hand prints no command for the chart.
func (r *repairRun) remindOfChart() {
	awaitsTrust := r.rebuild != nil && r.rebuild.note.ChartSigns && r.rebuild.note.NewSigner != ""
	if awaitsTrust && !r.plan {
		r.say("When etcd has its data, this prints how the Helm chart trusts this machine:\n  %s",
			r.Spell(message.Run("repair", r.Settings.Name).Command))
	}
}

// findChart returns the release of the Helm chart, as far as the configuration or the restored objects name it.
func (b *rebuildRun) findChart(ctx context.Context) kube.Release {
	if b.note.ChartNamespace != "" { // this etcd runs in Kubernetes, and has none of its objects
		return kube.Release{Namespace: b.note.ChartNamespace}
	}

	// Without an answer, the command has placeholders.
	deployments, _ := b.readObjects(ctx, "deployments")
	cronJobs, _ := b.readObjects(ctx, "cronjobs")
	return setup.FindChart(slices.Concat(deployments, cronJobs))
}

// conclude prints the result and what is left for the operator, and returns the exit code.
func (b *rebuildRun) conclude(report repaired) int {
	r := b.run
	code := b.showResult(report)
	if len(b.todo)+len(report.Problems) > 0 {
		r.say("Left for you:")
	}
	for _, item := range b.todo {
		r.say("  - %s", item)
	}

	for _, p := range report.Problems {
		isShown := p.Name == check.ProblemUnproven && p.Subject == b.lossRun // by the restore
		if !isShown {
			r.say("  - %s: %s", p.Severity, message.SafeLine(r.Shorten(progress.NoteOf(p))))
			r.showAdvice(p, "    try")
		}
	}
	if b.lossRun != "" {
		r.say("  - When the data's owner knows that rows may be lost, end the warning:\n    %s",
			r.Spell(message.Run("runs acknowledge", r.Settings.Name, b.lossRun).Command))
	}
	return code
}

func (b *rebuildRun) showResult(report repaired) (code int) {
	r := b.run
	isCritical := func(p message.Finding) bool { return p.Severity == message.Critical }
	isPartly := func(s repairStep) bool { return s.Code == exitcode.Partly }
	isMissing := func(v agents.Verdict) bool { return !v.OK }
	areAllChecked := len(r.checked.Agents) > 0 && len(r.Settings.Probes()) == 0 // only a restore runs the probes
	areClientsBack := areAllChecked && !slices.ContainsFunc(r.checked.Agents, isMissing)
	lacksLeader := func(c diagnosis.CauseReport) bool { return c.Kind == diagnosis.ScopeWithoutLeader }
	switch {
	case b.restoreCode == exitcode.Agents && areClientsBack:
		r.say("%s is rebuilt, and its clients are back, but they may lack data.", r.Settings.Name)
		return exitcode.Agents
	case b.restoreCode == exitcode.Agents, slices.ContainsFunc(report.Causes, lacksLeader) && !areClientsBack:
		r.say("%s is rebuilt, but a client lacks data or is not back.", r.Settings.Name)
		return exitcode.Agents
	case slices.ContainsFunc(report.Problems, isCritical), slices.ContainsFunc(r.steps, isPartly):
		r.say("%s serves, but is only partly repaired.", r.Settings.Name)
		return exitcode.Partly
	case b.note.HasNewMachines:
		r.say("%s is rebuilt, in %.0f s.", r.Settings.Name, report.Seconds)
	default:
		r.say("%s is healthy, and this machine has its configuration.", r.Settings.Name)
	}
	return exitcode.OK
}
