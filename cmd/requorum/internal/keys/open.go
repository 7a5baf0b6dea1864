package keys

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster/states"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history"
)

func NewOpenCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var at string
	cmd := &cobra.Command{
		Use:   "open [CLUSTER]",
		Short: "An etcd with a copy of a past state, until Ctrl-C",
		Long: `Starts an etcd of one member on a scratch copy of a backup, for etcdctl and other tools. Only the user who
runs this command can connect. The copy has no leases and no authentication, and is removed at the end.`,
		Args: env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error { return runOpen(cmd.Context(), env, from, args[0], at) },
	}
	wiring.AddAt(cmd, &at)
	from.AddStores(cmd)
	from.AddIdentity(cmd)
	from.AddSpool(cmd)
	return cmd
}

func runOpen(ctx context.Context, env *wiring.Env, from wiring.SourceFlags, name, at string) error {
	c, err := env.Cluster(&from, name)
	if err != nil {
		return err
	}
	return states.Serve(ctx, c, at, func(point history.Point, endpoint string) (err error) {
		if env.JSON() {
			out := wiring.PointJSON(point)
			out["endpoint"] = endpoint
			err = env.PrintJSON(out)
		} else {
			_, err = fmt.Fprintf(env.Out, "etcdctl --endpoints %s get --prefix \"\" --keys-only\n", endpoint)
		}
		if err == nil {
			env.PrintNote("It runs until Ctrl-C.")
		}
		return err
	})
}
