package check

import (
	"context"
	"errors"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/deletion"
	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/store/progress"
	"github.com/requorum/requorum/storage/repository"
)

// ErrUndecided means that a search for deleted keys has shown nothing, and should be repeated.
var ErrUndecided = errors.New("the stores could not be compared with the cluster")

// FindDeletion returns the problem that [Run] reports of a mass deletion, if any. The cluster must serve, with these
// members and this number of keys. If captured changes cannot be read, the backups alone count.
func (t Target) FindDeletion(ctx context.Context, repo *repository.Repository, statuses []cluster.MemberStatus,
	keys int64) ([]health.Finding, error) {
	h := t.history(ctx, repo, statuses)
	if h.Unknown {
		return nil, ErrUndecided
	}
	if h.Backup.ID == "" || h.New || h.WentBack != "" || t.Create == nil { // the keys are of no stored history
		return nil, nil
	}
	finder := state.Load(ctx, repo, time.Now())
	finder.Create, finder.Progress = t.Create, progress.Discard{}
	defer finder.Close()
	history, _ := deletion.Find(ctx, finder, repo, h.Line.Line, nil) // it is valid also with an error
	c := Result{Facts: diagnosis.Facts{Cluster: t.Name, Serves: true, Kubernetes: t.Kubernetes}}
	c.Facts.Deletion, c.Facts.Missing = history.CompareRunning(keys)
	if c.addCauses(); len(c.found) == 0 && (finder.Unlisted != nil || ctx.Err() != nil) {
		return nil, ErrUndecided
	}
	return c.found, nil
}
