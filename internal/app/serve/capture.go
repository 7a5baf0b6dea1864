package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/monitor/daemon"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/internal/upkeep/capture"
	"github.com/requorum/requorum/storage/catalog"
)

// capturePatience is how long capture can be behind, beyond two intervals, before people are notified.
const capturePatience = 30 * time.Second

// capture is a [daemon.Capturer].
func (c clusterWork) capture(ctx context.Context, backup func(context.Context) bool,
	report func(time.Time, ...problem.Problem)) {
	name, interval := c.Config.Name, time.Duration(c.Config.Capture)
	log, fine := c.program.Log.With("cluster", name), time.Now()
	capture.Run(ctx, capture.Options{
		Interval: interval, Repository: c.Repository, Create: c.Spool.Create, Backup: backup, Log: log,
		NoteFile: filepath.Join(c.Spool.Dir, "capture-"+name+".json"),
		Connect:  func() (*cluster.Client, error) { return c.Check.Connect(nil) },
		WentBack: func(ctx context.Context, client *cluster.Client, fall catalog.Seen) error {
			statuses, err := client.Status(ctx)
			w := watcher{client: client, repo: c.Repository, log: log, fall: fall}
			if w.compareHistory(ctx, &health.Observation{Statuses: statuses, Time: fall.Time}); !w.fall.Time.IsZero() {
				if backups, listErr := c.Repository.Snapshots(ctx); len(backups) > 0 || listErr != nil {
					err = errors.New("that is not recorded in a store yet")
				}
			}
			c.wentBack.Store(true)
			return err
		},
		Report: func(s capture.Status) {
			if s.Obstacle == nil && s.Stored.After(fine) {
				fine = s.Stored
			}
			if time.Since(fine) < 2*interval+capturePatience {
				report(s.Stored)
				return
			}
			what := fmt.Sprintf("changes of %s since %s are not in every store", name, fine.UTC().Format(time.RFC3339))
			if s.Obstacle != nil {
				what += ": " + s.Obstacle.Error()
			}
			report(s.Stored, problem.Problem{Name: health.Capture, Severity: problem.Warning, What: what,
				Advice: "requorum check " + name, Cause: health.Quorum})
		},
	})
}

// joinChanges joins the small objects of a cluster without a retention.
func (c clusterWork) joinChanges(ctx context.Context, _ *slog.Logger, _ string) (_ daemon.Report, err error) {
	for _, store := range c.Repository.Stores() {
		listed := c.Repository.Changes().In(store).List(ctx, nil, 0) // the service reports a store that is away
		_, joinErr := changes.Retention{Listing: listed, Keep: changes.Forever}.Apply(ctx, false)
		err = errors.Join(err, joinErr)
	}
	return daemon.Report{}, err
}
