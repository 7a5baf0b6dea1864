package drill

import (
	"context"
	"fmt"
	"io"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// liveEffects is what every live drill does to clients.
const liveEffects = "No acknowledged write of a key without a lease is lost. But etcd is down for a moment, all " +
	"watches and leases end, and programs that do not read again need a restart."

// drillLive runs a drill on the real members, after a question.
func drillLive(ctx context.Context, t *wiring.Target, f drillFlags) error {
	name := t.Settings.Name
	if !t.Settings.LiveDrills {
		return agents.Refusal{
			What: fmt.Sprintf("cluster %s is not marked for live drills", name),
			Risk: "a live drill stops etcd on every member and restores the cluster: etcd is down for a moment, and " +
				"all watches and leases end",
		}.Offering(message.After("set live_drills: allowed in the configuration").OnlyIf("the clients of " + name +
			" can bear that"))
	}
	if f.dryRun {
		return showPlannedLive(ctx, t)
	}
	if err := t.Spool().Ready(0); err != nil {
		return err
	}
	if err := checkConfirmable(t, f.confirm); err != nil {
		return err
	}
	t.OutliveHangup(t.Spool().Dir, name)
	t.SayAsking()
	o, err := liveOptions(ctx, t, t.Reporter)
	if err != nil {
		return err
	}
	if f.confirm == "" {
		o.Restorer.Confirm = func(ctx context.Context, plan restore.Plan) (bool, error) { return confirmLive(ctx, t, plan) }
	} else {
		t.PrintNote("%s", liveEffects)
	}
	report, err := drills.RunLive(ctx, o)
	t.Reporter.Close()
	return finishDrill(t, report, err, f.page)
}

// showPlannedLive shows what a live drill would do.
func showPlannedLive(ctx context.Context, t *wiring.Target) error {
	r, err := t.Restorer(ctx, t.Request(wiring.RestoreFlags{Yes: true}))
	if err != nil {
		return err
	}
	warnings, err := r.LiveWarnings(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "would take a backup of %s, stop etcd on its %s, restore them from that backup and the later "+
		"writes, wait for the clients, and keep the old data dirs\n", t.Settings.Name,
		catalog.Count(len(t.Settings.Members), "member"))
	writeLiveEffects(t.Prose(t.Out), warnings)
	return nil
}

// writeLiveEffects writes what clients will notice, and the warnings among the checks.
func writeLiveEffects(w io.Writer, checks []message.Finding) {
	message.SafeLinef(w, "%s", liveEffects)
	for _, c := range checks {
		if c.Severity == message.Warning {
			message.SafeLinef(w, "  warning   %s", c)
		}
	}
}

// checkConfirmable returns an error unless --confirm has the name of the cluster, or a person can be asked for it.
// --yes does not answer this question.
func checkConfirmable(t *wiring.Target, given string) error {
	switch name := t.Settings.Name; {
	case given != "" && given != name:
		return agents.Refusal{
			What: fmt.Sprintf("the name %q is not that of the cluster, %s", given, name),
			Risk: "nothing was done",
		}.Offering(message.Repeat(message.Flag{Name: "--confirm", Value: name}).OnlyIf("you mean " + name))
	case given == "" && !cli.IsTerminal(t.In):
		return message.Usage("a live drill stops etcd on every member of %s and must be confirmed: there is no terminal "+
			"to ask on, so give --confirm %s", name, name)
	}
	return nil
}

// confirmLive shows the plan of a live drill, and asks for the name of the cluster.
func confirmLive(ctx context.Context, t *wiring.Target, plan restore.Plan) (yes bool, err error) {
	t.Reporter.Aside(func() {
		w := t.Prose(t.Err)
		message.SafeLinef(w, "A live drill of %s stops etcd on all members, and restores them from backup %s and the "+
			"later writes.", plan.Cluster, plan.Source.ID)
		writeLiveEffects(w, plan.Checks)
		yes, err = t.AskName(ctx)
	})
	return yes, err
}
