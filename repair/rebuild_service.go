package repair

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/message"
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
func (b *Rebuild) askAboutService(ctx context.Context, fenced []string) (err error) {
	r, service := b.run, setup.ServiceFor(b.config.file)
	if service == nil || b.note.IsFromPod || r.Plan || !r.Console.CanAnswer() {
		return nil
	}
	if len(fenced) > 0 {
		if _, uninstalled, _ := b.findUninstalled(ctx); len(uninstalled) > 0 { // the call stops for the installer
			return nil
		}
	}

	secrets, obstacle := service.NameSecrets(ctx, r.Cluster.Config, r.Cluster.Settings)
	if obstacle != nil {
		r.Console.Say("The service cannot be started here yet: %s", message.SafeLine(obstacle.Error()))
		return nil
	}

	condition := "this machine is to run the service"
	if len(secrets) > 0 {
		r.Console.Say("The service needs %s.", message.SafeLine(strings.Join(secrets, ", ")))
		condition += " with these secrets"
	}
	if r.Cluster.Restorable() {
		condition += ", and its daily check as root"
	}
	facts := b.findService(ctx, &check.Result{}, fenced)
	if facts.Place() != ServiceNowhere {
		condition = "the service no longer runs on " + facts.LastMachine + ", and " + condition
	}

	b.service = serviceConsent{wasAsked: true, lastMachine: facts.LastMachine}
	b.service.isGiven, err = r.askWhether(ctx, condition)
	return err
}

// protect starts the service, or else takes a backup, unless a service runs elsewhere. It asks nothing.
func (b *Rebuild) protect(ctx context.Context) error {
	r := b.run
	facts := b.findService(ctx, r.Checked, b.fencedMembers())
	switch facts.Place() {
	case ServiceInPod:
		return nil
	case ServiceElsewhere:
		r.Console.Say("The service runs on %s, so it is not started here.", message.SafeLine(facts.LastMachine))
		return nil
	}

	start, isWanted := message.RunGlobal("serve").Command, false
	if setup.ServiceFor(b.config.file) != nil {
		// --yes neither shares secrets, nor states that another machine has lost the service.
		isFree := facts.Place() == ServiceNowhere || b.service.isGiven && facts.LastMachine == b.service.lastMachine
		start = r.newServiceRemedy(ServiceRequest{}).Command
		isWanted = isFree && (b.service.isGiven || r.Yes && !b.service.wasAsked)
	}

	if isWanted { // init takes a backup, also if the service does not start
		code, err := b.apply(ctx, r.newServiceRemedy(ServiceRequest{ShareSecrets: b.service.isGiven,
			DailyCheck: b.service.isGiven && r.Cluster.Restorable()}))
		switch {
		case err != nil:
		case !setup.IsServiceActive(ctx):
			b.Todo = append(b.Todo, "Start the service: "+r.spell(start))
		case code == exitcode.Partly:
			b.Todo = append(b.Todo, "The service or its daily check is incomplete. Resolve the warning above, then: "+
				r.spell(start))
		}
		return err
	}

	b.Todo = append(b.Todo, "Unless another machine runs the service, start it here: "+r.spell(start))
	if b.hasNewBackup() {
		return nil
	}
	_, err := b.apply(ctx, r.newBackupRemedy())
	return err
}

// hasNewBackup reports whether a remedy of this call has taken a backup.
func (b *Rebuild) hasNewBackup() bool {
	r := b.run
	last, took := r.Checked.LastBackup, time.Since(r.Began)+time.Second // the times of backups have whole seconds
	return len(r.Steps) > 0 && last != nil && last.AgeSeconds <= took.Seconds()
}

// findService returns the traces of the service. Before the first check, checked is empty.
func (b *Rebuild) findService(ctx context.Context, checked *check.Result, fenced []string) ServiceFacts {
	r := b.run
	facts := ServiceFacts{IsInPod: b.note.IsFromPod, Began: r.Began,
		Replaced: slices.Concat([]string{cluster.Hostname()}, fenced)}

	for _, seen := range check.TargetOf(r.Cluster).FindServices(ctx, checked) {
		if seen.Machine != cluster.Hostname() && seen.Time.After(facts.LastSeen) {
			facts.LastMachine, facts.LastSeen = seen.Machine, seen.Time
		}
	}
	return facts
}

// ServiceFacts are what is known about the service that has protected the cluster.
type ServiceFacts struct {
	IsInPod bool // as with the Helm chart

	LastMachine string // on which it was last seen, or ""
	LastSeen    time.Time
	Began       time.Time // when this command began

	// Replaced are the names of machines that cannot have it any more: this one, and those that stay off.
	Replaced []string
}

// A ServicePlace is where the service runs now.
type ServicePlace int

// The places.
const (
	ServiceNowhere        ServicePlace = iota
	ServiceInPod                       // it returns together with its cluster
	ServiceElsewhere                   // it has worked since this command began
	ServiceMaybeElsewhere              // an idle service leaves no trace, so only a person knows
)

// Place returns where the service runs now.
func (f ServiceFacts) Place() ServicePlace {
	switch {
	case f.IsInPod:
		return ServiceInPod
	case f.LastSeen.After(f.Began):
		return ServiceElsewhere
	case f.LastMachine == "", slices.Contains(f.Replaced, f.LastMachine):
		return ServiceNowhere
	}
	return ServiceMaybeElsewhere
}
