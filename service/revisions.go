package service

import (
	"context"
	"sync"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// revisionInterval is the time between two records of the highest observed revision. A restore must go beyond this
// revision, and uses it to measure how much is lost.
const revisionInterval = time.Hour

// revisionRecorder records the highest observed revision of a cluster in its stores.
type revisionRecorder struct {
	runner  *clusterRunner
	cluster clusterJobs
	last    time.Time      // of the newest record of any replica, or of the last attempt
	highest *catalog.Seen  // observed since then, or nil
	writing sync.WaitGroup // records are written in the background, because a store can hang
}

// recordRevisions returns the recorder for a cluster. If the last record is unknown, the next one is due immediately.
func (cr *clusterRunner) recordRevisions(ctx context.Context, c clusterJobs) *revisionRecorder {
	ctx, cancel := context.WithTimeout(ctx, smallTimeout)
	defer cancel()
	last, err := cr.service.lastRecord(ctx, c, catalog.WatchRecords, cr.service.options.Now().Add(-revisionInterval))
	if err != nil && ctx.Err() == nil {
		cr.service.options.Log.Warn("when the revision was last recorded is unknown", "cluster", c.Name, "error", err)
	}
	return &revisionRecorder{runner: cr, cluster: c, last: last}
}

// add adds an observation. A revision of another cluster id replaces the highest one, even if it is lower.
func (r *revisionRecorder) add(seen *catalog.Seen) {
	if seen != nil && (r.highest == nil || seen.Revision >= r.highest.Revision ||
		seen.ClusterID != r.highest.ClusterID) {
		r.highest = seen
	}
}

// writeIfDue begins to write a record if the last one is old enough.
func (r *revisionRecorder) writeIfDue(ctx context.Context) {
	now := r.runner.service.options.Now()
	if r.highest == nil || now.Sub(r.last) < revisionInterval {
		return
	}
	r.last = now // also if it fails: the next hour tries again
	seen := *r.highest
	r.highest = nil
	r.writing.Go(func() { r.write(ctx, seen, now) })
}

func (r *revisionRecorder) write(ctx context.Context, seen catalog.Seen, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, smallTimeout)
	defer cancel()
	c, s := r.cluster, r.runner.service
	if line, opens, _, err := c.Repository.Continue(ctx, seen); err == nil && !opens {
		seen.Line = line.Line
	}
	run := catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: catalog.WatchRecords, Outcome: "ok", Cluster: c.Name,
		Host: s.options.Host, Version: s.options.Version, Started: now.UTC(), Ended: now.UTC(), Seen: &seen}
	if err := c.Repository.Record(ctx, run); err != nil {
		s.options.Log.Warn("the highest observed revision is not recorded in every store", "cluster", c.Name,
			"revision", seen.Revision, "error", err)
		return
	}
	s.options.Log.Debug("the highest observed revision is recorded", "cluster", c.Name, "revision", seen.Revision,
		"run", run.ID)
}
