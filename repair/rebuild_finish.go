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
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage/catalog"
)

// This file protects a cluster again that serves, and lists what is left for a person.

// agentTimeout is how long the last check watches the clients, as status does.
const agentTimeout = 30 * time.Second

// finish completes the rebuild if the cluster that serves continues the recovered history. An attempt to restore proves
// nothing, because a client can write to the empty etcd after its failure.
func (b *Rebuild) finish(ctx context.Context, result Result) error {
	r, members := b.run, b.run.Checked.Facts.Members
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
	repo, unread := r.Cluster.Repository(ctx)
	if unread == nil {
		h := history.Load(ctx, repo)
		lines, unread = h.Lines, h.LinesErr
	}

	isRestored := ServesRestoredData(members, lines, b.note.RestoredCluster)
	isNewlyRestored := isRestored && b.note.HasNewMachines
	switch {
	case len(result.Uncompared) > 0 && !isNewlyRestored: // the ordinary repair reports that
		return nil
	case !isRestored && !ServesStoredHistory(members, lines):
		return cmp.Or(unread, b.refuseOtherCluster())
	case r.Plan:
		return nil
	}
	return b.complete(ctx)
}

// noteRestoredCluster saves the id of the cluster that serves, if this call has restored it.
func (b *Rebuild) noteRestoredCluster(result Result) error {
	if !b.HasRestored && !result.HasRestored() {
		return nil
	}

	b.note.RestoredCluster = ServingCluster(b.run.Checked.Facts.Members)
	return b.config.saveNote()
}

// refuseOtherCluster returns the error for a cluster that has no history in the stores. So it is when a client has
// written to the empty etcd of a successor, whose other address hides the loss from the ordinary repair.
func (b *Rebuild) refuseOtherCluster() error {
	r := b.run
	name := r.Cluster.Settings.Name
	restoreBackup := message.Run("restore", name).With(message.From("store"),
		message.Flag{Name: "--replace-healthy", Value: name}, message.Switch("--other-cluster"))
	accept := message.Call(r.Session.CommandLine.Complete).Mention("lines accept", name)
	keepPresent := "take a backup, confirm its line with " + accept + ", and repeat this command"
	return agents.Refusal{
		What: "the etcd that serves has keys, and is another cluster than the one in the backups of " + name,
		Risk: "its clients work without the old data",
	}.Offering(restoreBackup.OnlyIf("the old machines stay off, and you want their data").Losing("the present keys"),
		message.After(keepPresent).OnlyIf("this etcd has the right data"))
}

// complete takes the steps after the restore. Each can be repeated.
func (b *Rebuild) complete(ctx context.Context) (err error) {
	r, wait := b.run, time.Duration(0)
	if b.note.HasNewMachines {
		if err := b.onMembers(ctx, hostapi.ActEnable, ""); err != nil {
			return err
		}
		if err := b.replaceNodes(ctx); err != nil {
			return err
		}
		if err := b.awaitInstaller(ctx); err != nil {
			return err
		}
		wait = agentTimeout
	}

	if err := b.protect(ctx); err != nil {
		return err
	}
	b.LossRun = b.findLossRun(ctx)
	b.listKeys(ctx)

	if err := b.reload(); err != nil { // with the secrets that init has saved
		return err
	}
	if wait > 0 && len(r.Cluster.Settings.Agents) > 0 {
		r.Cluster.Reporter().Say("Watching the clients renew their leases ...")
	}
	if r.Checked, err = check.Run(ctx, check.TargetOf(r.Cluster), wait); err != nil {
		return err
	}
	b.IsComplete = true
	return setup.RemoveRebuildNote(b.config.file)
}

// awaitInstaller returns the task for a person until each machine of an external control plane has its API server.
func (b *Rebuild) awaitInstaller(ctx context.Context) error {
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
		r.Cluster.Reporter().Say("Waiting until Kubernetes lets %s join again ...", strings.Join(names, ", "))
		if err := AwaitNotReady(ctx, uninstalled, b.readNodes); err != nil {
			return err
		}
		task = "run your whole installer"
	}

	return &message.Error{Offer: message.Of(message.After(task)),
		Err: fmt.Errorf("%w: etcd has its data, and %s no API server yet", restore.ErrPartly, haveOrHas(names))}
}

// findUninstalled returns the machines of an external control plane, and those of them that have no API server.
func (b *Rebuild) findUninstalled(ctx context.Context) (all, uninstalled []hostapi.Placed, err error) {
	r := b.run
	if all, err = r.Cluster.Place(r.Cluster.Settings.ControlPlaneMachines()); err != nil {
		return nil, nil, err
	}
	all = slices.DeleteFunc(all, func(m hostapi.Placed) bool { return slices.Contains(r.Gone, m.Name) })
	uninstalled, err = FindUninstalled(ctx, all)
	return all, uninstalled, err
}

func haveOrHas(names []string) string {
	if len(names) == 1 {
		return names[0] + " has"
	}
	return strings.Join(names, ", ") + " have"
}

func (b *Rebuild) readNodes(ctx context.Context) ([]*mvccpb.KeyValue, error) {
	return b.readObjects(ctx, "minions")
}

// readObjects returns the objects of Kubernetes in one directory of etcd.
func (b *Rebuild) readObjects(ctx context.Context, dir string) ([]*mvccpb.KeyValue, error) {
	client, err := b.run.Cluster.Dial()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return client.Get(ctx, b.run.Cluster.Settings.KubernetesPrefixes()[0]+dir+"/")
}

// findLossRun returns the restore of this call if its clients may lack data, and otherwise "".
func (b *Rebuild) findLossRun(ctx context.Context) string {
	repo, err := b.run.Cluster.Repository(ctx)
	if !b.HasRestored || err != nil {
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
func (b *Rebuild) listKeys(ctx context.Context) {
	cl := b.run.Cluster.Settings
	if b.note.NewSigner == "" {
		return
	}

	b.Todo = append(b.Todo, setup.DescribeNewSigner(string(cl.IdentityFile), b.note.NewSigner))
	if b.note.ChartSigns {
		b.Todo = append(b.Todo, "Let the Helm chart trust this machine. "+
			setup.DescribeChartUpgrade(b.findChart(ctx), cl.Signers))
	}
}

// findChart returns the release of the Helm chart, as far as the configuration or the restored objects name it.
func (b *Rebuild) findChart(ctx context.Context) kube.Release {
	if b.note.ChartNamespace != "" { // this etcd runs in Kubernetes, and has none of its objects
		return kube.Release{Namespace: b.note.ChartNamespace}
	}

	// Without an answer, the command has placeholders.
	deployments, _ := b.readObjects(ctx, "deployments")
	cronJobs, _ := b.readObjects(ctx, "cronjobs")
	return setup.FindChart(slices.Concat(deployments, cronJobs))
}
