package repair

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair"
	"github.com/requorum/requorum/setup"
)

// This file asks about the service before a rebuild, and starts it afterwards.

// A serviceConsent is the answer to the question about the service.
type serviceConsent struct {
	wasAsked, isGiven bool
	lastMachine       string // on which the service has run, as far as that was known then
}

// askAboutService asks whether this machine is to run the service, and names its secrets. It does not ask in a call
// that cannot start it. fenced are the members whose old machines stay off.
func (b *rebuildRun) askAboutService(ctx context.Context, fenced []string) (err error) {
	r, service := b.run, setup.ServiceFor(b.config.file)
	if service == nil || b.note.IsFromPod || r.plan || !cli.IsTerminal(r.In) {
		return nil
	}
	if len(fenced) > 0 {
		if _, uninstalled, _ := b.findUninstalled(ctx); len(uninstalled) > 0 { // the call stops for the installer
			return nil
		}
	}

	secrets, obstacle := service.NameSecrets(ctx, r.Config, r.Settings)
	if obstacle != nil {
		r.say("The service cannot be started here yet: %s", message.SafeLine(obstacle.Error()))
		return nil
	}

	condition := "this machine is to run the service"
	if len(secrets) > 0 {
		r.say("The service needs %s.", message.SafeLine(strings.Join(secrets, ", ")))
		condition += " with these secrets"
	}
	if r.Restorable() {
		condition += ", and its daily check as root"
	}
	facts := b.findService(ctx, &check.Result{}, fenced)
	if facts.Place() != repair.ServiceNowhere {
		condition = "the service no longer runs on " + facts.LastMachine + ", and " + condition
	}

	b.service = serviceConsent{wasAsked: true, lastMachine: facts.LastMachine}
	b.service.isGiven, err = r.askWhether(ctx, condition)
	return err
}

// protect starts the service, or else takes a backup, unless a service runs elsewhere. It asks nothing.
func (b *rebuildRun) protect(ctx context.Context) error {
	r := b.run
	facts := b.findService(ctx, r.checked, b.fencedMembers())
	switch facts.Place() {
	case repair.ServiceInPod:
		return nil
	case repair.ServiceElsewhere:
		r.say("The service runs on %s, so it is not started here.", message.SafeLine(facts.LastMachine))
		return nil
	}

	start, isWanted := message.RunGlobal("serve").Command, false
	if setup.ServiceFor(b.config.file) != nil {
		// --yes neither shares secrets, nor states that another machine has lost the service.
		isFree := facts.Place() == repair.ServiceNowhere || b.service.isGiven && facts.LastMachine == b.service.lastMachine
		start = message.Run("init", r.Settings.Name).Command
		isWanted = isFree && (b.service.isGiven || r.yes && !b.service.wasAsked)
	}

	if isWanted { // init takes a backup, also if the service does not start
		r.plain.In = strings.NewReader("") // without a terminal, init asks nothing
		err := r.runCommand(ctx, b.cause, start.With(b.consentFlags()...))
		switch {
		case err != nil:
		case !setup.IsServiceActive(ctx):
			b.todo = append(b.todo, "Start the service: "+r.Spell(start))
		case r.steps[len(r.steps)-1].Code == exitcode.Partly:
			b.todo = append(b.todo, "The service or its daily check is incomplete. Resolve the warning above, then: "+
				r.Spell(start))
		}
		return err
	}

	b.todo = append(b.todo, "Unless another machine runs the service, start it here: "+r.Spell(start))
	if b.hasNewBackup() {
		return nil
	}
	return r.runCommand(ctx, b.cause, message.Run("backup", r.Settings.Name).Command)
}

// consentFlags returns the answer to the question about the service, as flags of init.
func (b *rebuildRun) consentFlags() []message.Flag {
	switch {
	case !b.service.isGiven:
		return nil
	case !b.run.Restorable():
		return []message.Flag{message.Switch("--share-secrets")}
	}
	return []message.Flag{message.Switch("--share-secrets"), message.Switch("--daily-check")}
}

// hasNewBackup reports whether a remedy of this call has taken a backup.
func (b *rebuildRun) hasNewBackup() bool {
	r := b.run
	last, took := r.checked.LastBackup, cli.Now().Sub(r.Began)+time.Second // the times of backups have whole seconds
	return len(r.steps) > 0 && last != nil && last.AgeSeconds <= took.Seconds()
}

// findService returns the traces of the service. Before the first check, checked is empty.
func (b *rebuildRun) findService(ctx context.Context, checked *check.Result, fenced []string) repair.ServiceFacts {
	r := b.run
	facts := repair.ServiceFacts{IsInPod: b.note.IsFromPod, Began: r.Began,
		Replaced: slices.Concat([]string{cluster.Hostname()}, fenced)}

	for _, seen := range check.TargetOf(r.Cluster).FindServices(ctx, checked) {
		if seen.Machine != cluster.Hostname() && seen.Time.After(facts.LastSeen) {
			facts.LastMachine, facts.LastSeen = seen.Machine, seen.Time
		}
	}
	return facts
}
