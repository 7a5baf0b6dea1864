package states

import (
	"context"
	"io"
	"math"
	"os"
	"path/filepath"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/embedded"
	"github.com/requorum/requorum/internal/history"
)

// Serve runs an etcd on a scratch copy of a past state, until ctx ends or the server fails. It calls ready once,
// with the endpoint, which only this user can reach. An error of ready ends the server.
func Serve(ctx context.Context, c *cluster.Cluster, at string,
	ready func(p history.Point, endpoint string) error) error {
	finder, point, err := c.FindPoint(ctx, history.Request{At: at})
	if err != nil {
		return err
	}
	defer finder.Close()
	db, err := finder.Open(ctx, point.Source)
	if err != nil {
		return err
	}
	spool, err := filepath.Abs(string(c.Config.SpoolDir))
	if err != nil {
		return err
	}
	dir, remove, err := dbfile.NewTrialDir(spool)
	if err != nil {
		return err
	}
	defer remove()
	data := filepath.Join(dir, "data")
	if err := dbfile.StagePast(ctx, data, io.NewSectionReader(db, 0, math.MaxInt64), point.Revision); err != nil {
		return err
	}
	finder.Close()
	open, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer open.Close()
	socket, err := embedded.SocketPath(open, socketName)
	if err != nil {
		return err
	}
	server, err := embedded.StartOnSocket(ctx, data, dir, socketName, nil)
	if err != nil {
		return err
	}
	defer server.Kill()

	if err := ready(point, "unix://"+socket); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-server.Done():
		return server.Err()
	}
}

const socketName = "etcd.sock"
