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
	unit    *unit
	cluster clusterJobs
	last    time.Time      // of the newest record of any replica, or of the last attempt
	highest *catalog.Seen  // observed since then, or nil
	writing sync.WaitGroup // records are written in the background, because a store can hang
}

// recordRevisions returns the recorder for a cluster. If the last record is unknown, the next one is due immediately.
func (u *unit) recordRevisions(ctx context.Context, c clusterJobs) *revisionRecorder {
	ctx, cancel := context.WithTimeout(ctx, smallTimeout)
	defer cancel()
	last, err := u.s.lastRecord(ctx, c, catalog.WatchRecords, u.s.o.Now().Add(-revisionInterval))
	if err != nil && ctx.Err() == nil {
		u.s.o.Log.Warn("when the revision was last recorded is unknown", "cluster", c.Name, "error", err)
	}
	return &revisionRecorder{unit: u, cluster: c, last: last}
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
	now := r.unit.s.o.Now()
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
	c, s := r.cluster, r.unit.s
	if line, opens, _, err := c.Repository.Continue(ctx, seen); err == nil && !opens {
		seen.Line = line.Line
	}
	run := catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: catalog.WatchRecords, Outcome: "ok", Cluster: c.Name,
		Host: s.o.Host, Version: s.o.Version, Started: now.UTC(), Ended: now.UTC(), Seen: &seen}
	if err := c.Repository.Record(ctx, run); err != nil {
		s.o.Log.Warn("the highest observed revision is not recorded in every store", "cluster", c.Name,
			"revision", seen.Revision, "error", err)
		return
	}
	s.o.Log.Debug("the highest observed revision is recorded", "cluster", c.Name, "revision", seen.Revision,
		"run", run.ID)
}
