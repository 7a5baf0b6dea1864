package restore

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
)

// oldCluster returns a reader of the disks of the old cluster.
func (dr *diskReader) oldCluster() (*diskReader, error) {
	e := dr.Elsewhere
	if e.Members == nil {
		return nil, fmt.Errorf("--from %s: where the members of %s live is not known", dr.From, e.Cluster)
	}
	members, err := e.Members()
	if err != nil {
		return nil, err
	}
	for _, m := range members {
		for _, n := range dr.Members {
			if m.Host == n.Host && filepath.Clean(m.DataDir) == filepath.Clean(n.DataDir) {
				return nil, fmt.Errorf("--from %s: data_dir %s is %s's of %s and %s's of %s: what is there cannot "+
					"be both a source and a place to build in; restore %s where it is, without --as",
					dr.From, m.DataDir, m.Name, e.Cluster, n.Name, dr.Cluster, e.Cluster)
			}
		}
	}
	old := newCall(&Options{
		Cluster: e.Cluster, Members: members, Repository: e.Repository,
		Connect: func([]string) (*etcd.Client, error) { return e.Connect() },
		Replay:  dr.Replay, Command: dr.Command, Progress: dr.Progress, Log: dr.Log, Now: dr.Now,
	}, intent{TakeOver: dr.TakeOver})
	return &diskReader{call: old, spool: &spool{call: old}, fleet: &fleet{call: old}}, nil
}

// survivorCluster returns the cluster whose members can be survivors: this one or, with Elsewhere, the old one. The
// returned run is the one whose dirs are read; it is empty for the old cluster, whose dirs this run does not move.
func (dr *diskReader) survivorCluster(run string) (*diskReader, string, error) {
	if dr.Elsewhere == nil {
		return dr, run, nil
	}
	old, err := dr.oldCluster()
	return old, "", err
}

// chooseOldSurvivor is chooseSurvivor for the members of the old cluster. They are neither stopped nor locked. So no
// other run may work on them, and their data is compared again before the new cluster starts.
func (dr *diskReader) chooseOldSurvivor(ctx context.Context, history *storedHistory, name string) (*databaseSource,
	error) {
	old, err := dr.oldCluster()
	if err != nil {
		return nil, err
	}
	o, err := old.fleet.probeMembers(ctx, "", false)
	if err != nil {
		return nil, err
	}
	if err := old.fleet.refuseBusy(o, PlanRestore); err != nil {
		return nil, fmt.Errorf("--from %s: %w", dr.From, err)
	}
	return old.chooseSurvivor(ctx, history, o, name)
}

// repositories returns all repositories that a restore reads or writes.
func (sb *storedBackups) repositories() []Repository {
	if sb.Elsewhere != nil {
		return []Repository{sb.Elsewhere.Repository, sb.Repository}
	}
	return []Repository{sb.Repository}
}

// addOwnHistory adds the history of the new cluster's own name: the revision must be above that, too.
func (sb *storedBackups) addOwnHistory(ctx context.Context, h *storedHistory) error {
	if sb.Elsewhere == nil {
		return nil
	}
	own, err := sb.loadRepository(ctx, sb.Repository)
	if err != nil {
		return err
	}
	h.before = own
	h.SnapsErr = errors.Join(h.SnapsErr, own.Unlisted())
	return nil
}

// checkOldCluster warns if the old cluster still serves. The new one can be built all the same.
func (fl *fleet) checkOldCluster(ctx context.Context) []message.Finding {
	e := fl.Elsewhere
	if e == nil || fl.isHostless {
		return nil
	}
	check := message.Finding{Name: "old cluster", Severity: message.UnknownSeverity,
		What: fmt.Sprintf("no member of %s serves reads with a quorum, as seen from here: if it comes back "+
			"there are two clusters; clients may know only one of them", e.Cluster)}
	c, err := e.Connect()
	if err != nil {
		return []message.Finding{check}
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	for _, h := range c.Health(ctx) {
		if h.OK {
			check.Severity = message.Warning
			check.What = fmt.Sprintf("%s serves at %s: %s becomes a copy of its past beside it, and what it "+
				"writes from the backup on is not in the copy; no client may use both", e.Cluster,
				h.Endpoint, fl.Cluster)
		}
	}
	return []message.Finding{check}
}
