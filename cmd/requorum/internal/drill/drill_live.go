package drill

import (
	"context"
	"fmt"
	"io"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// liveEffects is what every live drill does to clients.
const liveEffects = "No acknowledged write of a key without a lease is lost. But etcd is down for a moment, all " +
	"watches and leases end, and programs that do not read again need a restart."

// showPlannedLive shows what a live drill would do.
func showPlannedLive(ctx context.Context, env *wiring.Env, c *cluster.Cluster) error {
	warnings, err := c.PlanLiveDrill(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "would take a backup of %s, stop etcd on its %s, restore them from that backup and the later "+
		"writes, wait for the clients, and keep the old data dirs\n", c.Settings.Name,
		catalog.Count(len(c.Settings.Members), "member"))
	writeLiveEffects(env.Prose(env.Out), warnings)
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

// liveOperator is the [cluster.LiveDrillOperator] at a terminal. --yes does not answer its question.
type liveOperator struct {
	env       *wiring.Env
	cluster   *cluster.Cluster
	confirmed string // the value of --confirm
}

func (o liveOperator) ConfirmedName() (string, error) {
	if name := o.cluster.Settings.Name; o.confirmed == "" && !cli.IsTerminal(o.env.In) {
		return "", message.Usage("a live drill stops etcd on every member of %s and must be confirmed: there is no "+
			"terminal to ask on, so give --confirm %s", name, name)
	}
	return o.confirmed, nil
}

func (o liveOperator) Begin() {
	o.env.OutliveHangup(o.cluster.Spool().Dir, o.cluster.Settings.Name)
	o.cluster.SayAsking()
}

func (o liveOperator) Announce() { o.env.PrintNote("%s", liveEffects) }

// Confirm shows the plan of a live drill, and asks for the name of the cluster.
func (o liveOperator) Confirm(ctx context.Context, plan restore.Plan) (yes bool, err error) {
	o.env.Reporter.Aside(func() {
		w := o.env.Prose(o.env.Err)
		message.SafeLinef(w, "A live drill of %s stops etcd on all members, and restores them from backup %s and the "+
			"later writes.", plan.Cluster, plan.Source.ID)
		writeLiveEffects(w, plan.Checks)
		yes, err = o.env.AskName(ctx, o.cluster.Settings.Name)
	})
	return yes, err
}
