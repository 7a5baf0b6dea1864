package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/summary"
	"github.com/requorum/requorum/setup"
)

// This file describes the plan of a rebuild, and the tasks that interrupt it.

// describeTask returns the error that names the one thing which a person must do.
func (b *Rebuild) describeTask(plan RebuildPlan, facts RebuildFacts) error {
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
	case AllowLogin:
		what = "no login on the machine of " + subjects
		choices = append(choices, message.After("start the new machines, and log in on each once with ssh"))
		if !b.hasExternalControlPlane() {
			place := "=ADDRESS"
			if b.isStacked() {
				place = "=NAME@ADDRESS"
			}
			var values []string
			for _, name := range plan.Subjects {
				values = append(values, name+place)
			}
			choices = append(choices, message.Repeat(message.Each("--successor", values...)...).
				OnlyIf("the new machines have other addresses"))
		}
	case InstallEtcd:
		what = "etcd is not installed on the machine of " + subjects
		choices = append(choices, message.After("install etcd there, and none of its clients"))
	case ProvideSecrets:
		what = "this machine lacks files for the login to etcd"
		problems, _ := errors.AsType[config.Problems](b.requireSecrets())
		for _, p := range problems {
			details = append(details, message.SafeLine(p.Key+": "+p.What))
		}
		choices = append(choices, message.After("put these files in place, or correct their paths in "+b.config.file))
	case RestorePostgres:
		what = "no node of " + subjects + " has data of PostgreSQL"
		choices = append(choices,
			message.After("restore PostgreSQL's own backup on one node, and start Patroni on every node"))
	case StartPatroni:
		what = "etcd serves, and no node of " + subjects + " answers"
		choices = append(choices, message.After("start Patroni on every node"))
	}

	lines := append([]string{what}, slices.Compact(details)...)
	return &message.Error{Err: errors.New(strings.Join(lines, "\n  ")), Offer: message.Of(choices...)}
}

func (b *Rebuild) showPlan(ctx context.Context, plan RebuildPlan, facts RebuildFacts) {
	r := b.run
	for _, m := range facts.Machines {
		b.Cause.Members = append(b.Cause.Members, m.Member)
	}
	b.Cause.What = "the machines are new: there is no data on " + strings.Join(b.Cause.Members, ", ")
	if plan.Resumes {
		b.Cause.What = "the restore on the new machines is unfinished"
	}

	var lines []string
	for _, step := range plan.Steps {
		switch {
		case step == WriteFiles:
			lines = append(lines, "write the certificates and keys of the backup")
		case step == RunKubeadm:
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
	if b.hasNewNodes() && len(findNewNames(b.note.Successors)) > 0 {
		lines = append(lines, "give the new Nodes the role of the old ones, and delete these with their pods")
	}
	if slices.ContainsFunc(facts.Machines, func(m Machine) bool { return m.HasUnit }) {
		lines = append(lines, "enable etcd's unit")
	}
	if len(r.Cluster.Settings.ControlPlane) > 0 {
		lines = append(lines, "stop for the installer of the control plane")
	}
	if setup.ServiceFor(b.config.file) != nil && !b.note.IsFromPod {
		lines = append(lines, "start requorum's service, if you agree")
	}

	r.Console.Say("Cause:  %s.\nRepair: %s.", b.Cause.What, strings.Join(lines, "; "))
	b.showEndpoint()

	if b.note.HasNewCommands {
		r.Console.Say("With the new names and addresses, etcd is started by:")
		for _, command := range b.startCommands(b.config.text) {
			r.Console.Say("  %s", message.SafeLine(command))
		}
	}
}

// describeRestore names the source of the restore, unless the restore shows its plan before its confirmation.
func (b *Rebuild) describeRestore(ctx context.Context, plan RebuildPlan) string {
	r := b.run
	if !plan.IsRestoreConfirmedAhead {
		return "restore etcd"
	}
	if r.RestoreFrom.At != "" || r.RestoreFrom.From != "" {
		return "restore etcd from " + message.SafeLine(r.RestoreFrom.Describe())
	}

	newest, isKnown := r.Cluster.LatestBackup(ctx)
	if !isKnown {
		return "restore etcd from its newest backup"
	}
	return fmt.Sprintf("restore etcd from backup %s (%s) and any later writes", newest.ID,
		summary.FormatAgo(newest.Time, time.Now()))
}
