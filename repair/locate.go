package repair

import (
	"context"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// An Opener opens clusters by the flags and the files of a call. None of its methods connects to etcd.
type Opener interface {
	// OpenRequested returns the cluster that any other command would work on.
	OpenRequested() (*cluster.Cluster, error)
	// OpenStored returns the requested cluster in the stores of [Request.Source], without keys or endpoints.
	OpenStored(ctx context.Context) (*cluster.Cluster, error)
	// OpenConfigured reads the configuration anew, and returns its cluster with a name.
	OpenConfigured(name string) (*cluster.Cluster, error)
	// Adopt continues the call as if it had named this configuration file and this cluster.
	Adopt(configFile, name string)
}

var errNoSuccessors = message.Usage(
	"--successor is for a configuration that is recovered from a backup; correct members in any other")

// Locate finds the cluster of the run: in a configuration that it recovers from the backups, in one that exists, by the
// flags, or by a search on this machine. The caller must call [Run.Close], also after an error.
func (r *Run) Locate(ctx context.Context) (err error) {
	if _, err := history.ParseRef(r.RestoreFrom.At, time.Now()); err != nil { // before anything is written
		return err
	}
	if r.recovered, err = r.findRecovered(ctx); err != nil {
		return err
	}
	if rc := r.recovered; rc != nil {
		if rc.note != nil {
			r.Rebuild = &Rebuild{run: r, config: rc, note: rc.note}
		}
		r.ConfigFile = rc.file
		r.Cluster, err = rc.load()
		return err
	}

	if len(r.Successors) > 0 && len(r.Source.Stores) == 0 { // with a store, there may be a way to recover one
		return errNoSuccessors
	}
	if r.Discovered, err = r.discoverUnlessConfigured(ctx); err != nil {
		return err
	}
	r.ConfigFile = r.Session.CommandLine.ConfigFile()
	if r.Cluster != nil { // a plan has opened what it has found
		return nil
	}
	if r.Cluster, err = r.Opener.OpenRequested(); err != nil {
		return err
	}

	if err := r.refuseBesideConfiguration(ctx); err != nil || len(r.Successors) == 0 {
		return err
	}
	return errNoSuccessors
}
