package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/etcd/embedded"
	"github.com/requorum/requorum/internal/etcd/trial"
	"github.com/requorum/requorum/internal/history/state"
)

func newOpenCommand(env *Env) *cobra.Command {
	var from sourceFlags
	var at string
	cmd := &cobra.Command{
		Use:   "open CLUSTER",
		Short: "An etcd with a copy of a past state, until Ctrl-C",
		Long: `Starts an etcd of one member on a scratch copy of a backup, for etcdctl and other tools. Only the user who
runs this command can connect. The copy has no leases and no authentication, and is removed at the end.`,
		Args: env.exactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error { return runOpen(cmd.Context(), env, from, args[0], at) },
	}
	addAt(cmd, &at)
	from.addStores(cmd)
	from.addIdentity(cmd)
	from.addSpool(cmd)
	return cmd
}

func runOpen(ctx context.Context, env *Env, from sourceFlags, name, at string) error {
	t, err := env.targetOr(&from, name)
	if err != nil {
		return err
	}
	finder, point, err := t.findPoint(ctx, state.Request{At: at})
	if err != nil {
		return err
	}
	defer finder.Close()
	db, err := finder.Open(ctx, point.Source)
	if err != nil {
		return err
	}
	dir, remove, err := trial.NewDir(string(t.cfg.SpoolDir))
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
		return usage("%s is too long for a socket: choose a shorter directory with --spool-dir", socket)
	}
	server, err := embedded.StartOnSocket(ctx, data, socket)
	if err != nil {
		return err
	}
	defer server.Kill()
	if env.json() {
		out := pointJSON(point)
		out["endpoint"] = server.Endpoint()
		err = env.printJSON(out)
	} else {
		_, err = fmt.Fprintf(env.out, "etcdctl --endpoints %s get --prefix \"\" --keys-only\n", server.Endpoint())
	}
	if err != nil {
		return err
	}
	env.printNote("It runs until Ctrl-C.")
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-server.Done():
		return server.Err()
	}
}

// maxSocketPath is the limit of all systems, without the zero byte at the end.
const maxSocketPath = 103
