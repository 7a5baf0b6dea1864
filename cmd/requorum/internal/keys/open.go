package keys

import (
	"context"
	"fmt"
	"io"
	"math"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/etcd/embedded"
	"github.com/requorum/requorum/internal/etcd/trial"
	"github.com/requorum/requorum/internal/history/state"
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
	t, err := env.TargetOr(&from, name)
	if err != nil {
		return err
	}
	finder, point, err := t.FindPoint(ctx, state.Request{At: at})
	if err != nil {
		return err
	}
	defer finder.Close()
	db, err := finder.Open(ctx, point.Source)
	if err != nil {
		return err
	}
	dir, remove, err := trial.NewDir(string(t.Config.SpoolDir))
	if err != nil {
		return err
	}
	defer remove()
	data := filepath.Join(dir, "data")
	if err := dbfile.StagePast(ctx, data, io.NewSectionReader(db, 0, math.MaxInt64), point.Revision); err != nil {
		return err
	}
	finder.Close()
	socket, err := filepath.Abs(filepath.Join(dir, "etcd.sock"))
	if err != nil {
		return err
	}
	if len(socket) > maxSocketPath {
		return cli.Usage("%s is too long for a socket: choose a shorter directory with --spool-dir", socket)
	}
	server, err := embedded.StartOnSocket(ctx, data, socket)
	if err != nil {
		return err
	}
	defer server.Kill()
	if env.JSON() {
		out := wiring.PointJSON(point)
		out["endpoint"] = server.Endpoint()
		err = env.PrintJSON(out)
	} else {
		_, err = fmt.Fprintf(env.Out, "etcdctl --endpoints %s get --prefix \"\" --keys-only\n", server.Endpoint())
	}
	if err != nil {
		return err
	}
	env.PrintNote("It runs until Ctrl-C.")
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-server.Done():
		return server.Err()
	}
}

// maxSocketPath is the limit of all systems, without the zero byte at the end.
const maxSocketPath = 103
