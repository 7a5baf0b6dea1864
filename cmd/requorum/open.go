package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/member"
	"github.com/requorum/requorum/internal/trial"
)

func newOpenCommand(a *app) *cobra.Command {
	var from sourceFlags
	var at string
	cmd := &cobra.Command{
		Use:   "open CLUSTER",
		Short: "An etcd with a copy of a past state, until Ctrl-C",
		Long: `Starts an etcd of one member on a scratch copy of a backup, for etcdctl and other tools. Only the user who
runs this command can connect. The copy has no leases and no authentication, and is removed at the end.`,
		Args: a.exactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.open(cmd.Context(), from, args[0], at) },
	}
	addAt(cmd, &at)
	from.addStores(cmd)
	from.addIdentity(cmd)
	from.addSpool(cmd)
	return cmd
}

func (a *app) open(ctx context.Context, from sourceFlags, name, at string) error {
	t, err := a.targetOr(&from, name)
	if err != nil {
		return err
	}
	p, err := t.openPast(ctx)
	if err != nil {
		return err
	}
	defer p.close()
	point, err := p.find(ctx, at)
	if err != nil {
		return err
	}
	a.printNote("%s", describe(point))
	dir, remove, err := trial.NewDir(string(t.cfg.SpoolDir))
	if err != nil {
		return err
	}
	defer remove()
	data := filepath.Join(dir, "data")
	if err := p.stage(ctx, point, data); err != nil {
		return err
	}
	socket, err := filepath.Abs(filepath.Join(dir, "etcd.sock"))
	if err != nil {
		return err
	}
	if len(socket) > maxSocketPath {
		return usage("%s is too long for a socket: choose a shorter directory with --spool-dir", socket)
	}
	server, err := member.StartOnSocket(ctx, data, socket)
	if err != nil {
		return err
	}
	defer server.Kill()
	if a.json() {
		err = a.printJSON(map[string]any{
			"revision": point.Revision, "backup": point.Backup.ID, "endpoint": server.Endpoint(),
		})
	} else {
		_, err = fmt.Fprintf(a.out, "etcdctl --endpoints %s get --prefix \"\" --keys-only\n", server.Endpoint())
	}
	if err != nil {
		return err
	}
	a.printNote("It runs until Ctrl-C.")
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-server.Done():
		return server.Err()
	}
}

// maxSocketPath is the limit of all systems, without the zero byte at the end.
const maxSocketPath = 103

// stage builds a data dir with the state at a point.
func (p *past) stage(ctx context.Context, point history.Point, dataDir string) error {
	db, err := p.database(ctx, point.Backup, point.Manifest)
	if err != nil {
		return err
	}
	if _, err := dbfile.CheckInChild(ctx, db, dbfile.CheckOptions{TrailerRequired: true}); err != nil {
		return err
	}
	if _, err := db.Seek(0, 0); err != nil {
		return err
	}
	return dbfile.StagePast(ctx, dataDir, db, point.Revision)
}
