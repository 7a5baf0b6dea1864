package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/backup/capture"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
)

// captureGrace is how long capture may need after its start, beyond two intervals, before the RPO counts.
const captureGrace = 30 * time.Second

// capture is a [capturer].
func (cw clusterWork) capture(ctx context.Context, service captureHooks) {
	name, interval := cw.Config.Name, time.Duration(cw.Config.Capture)
	log := cw.program.Log.With("cluster", name)
	alert := captureAlert{cluster: name, began: time.Now(), grace: max(3*interval, time.Minute)}
	capture.Run(ctx, capture.Options{
		Interval: interval, Repository: cw.Repository, Machine: cw.program.Host, Log: log, Create: cw.Spool.Create,
		Backup: service.Backup, Tried: service.Tried, StoreIsBack: service.StoreIsBack,
		Queue: archive.QueueIn(cw.Spool.Dir, cw.Config.QueueName()), Listed: cw.listed,
		Connect:  func() (*etcd.Client, error) { return cw.Check.Connect(nil) },
		WentBack: cw.recordFall,
		Report: func(s capture.Status) {
			service.Stores(s.Stores)
			service.Report(s.Stored, append(alert.judge(s, time.Now()), lockProblems(s)...)...)
		},
	})
}

// lockProblems returns one problem for all stores that refuse to extend locks, or nothing.
func lockProblems(s capture.Status) []message.Finding {
	var refusals []string
	for _, store := range s.Stores {
		if store.LockErr != nil {
			refusals = append(refusals, fmt.Sprintf("store %s: %v", store.Name, store.LockErr))
		}
	}
	if len(refusals) == 0 {
		return nil
	}
	return []message.Finding{{Name: check.ProblemUnlocked, Severity: message.Warning,
		What: "the lock of the backup that new changes need is not extended: " + strings.Join(refusals, "; ")}}
}

// A captureAlert reports the stores that are behind. Its words stay while the stores do, because each attempt can fail
// with another key or request id, and new words are a new message.
type captureAlert struct {
	cluster string
	began   time.Time
	grace   time.Duration

	behind []string
	what   string
	outage time.Time // when the cluster was last the only obstacle
}

func (a *captureAlert) judge(s capture.Status, now time.Time) []message.Finding {
	var behind []string
	var obstacle error
	since, cause := now, check.ProblemQuorum
	for _, store := range s.Stores {
		stored := slices.MaxFunc([]time.Time{store.Stored, a.began}, time.Time.Compare)
		if now.Sub(stored) < a.grace {
			continue
		}
		behind, obstacle = append(behind, store.Name), cmp.Or(obstacle, store.Obstacle)
		if _, reason := classify(store.Obstacle); reason != unreachable { // a quorum would not help this store
			cause = ""
		}
		if stored.Before(since) {
			since = stored
		}
	}
	if !slices.Equal(behind, a.behind) {
		a.behind = behind
		a.what = fmt.Sprintf("a restore of %s from store %s may lack the changes since %s", a.cluster,
			strings.Join(behind, " or "), since.UTC().Format(time.RFC3339))
		if _, isDown := errors.AsType[*etcd.Unusable](obstacle); isDown && cause != "" { // which names the members
			a.what += ": no member can be backed up"
		} else if obstacle != nil {
			a.what += ": " + obstacle.Error()
		}
	}
	if len(behind) == 0 {
		return nil
	}
	p := message.Finding{Name: check.ProblemCapture, Severity: message.Warning, What: a.what, Cause: cause}
	if cause != "" {
		a.outage = now
	} else { // after an outage, capture may need a backup first
		_, reason := classify(obstacle)
		p.Fading = reason == other && now.Sub(a.outage) < a.grace
	}
	return []message.Finding{p.Offering(message.Run("check", a.cluster))}
}

// deliverRegularly stores what waits in the queues of clusters that this replica does not capture, until ctx ends.
func (s *server) deliverRegularly(ctx context.Context) {
	for timeout.Sleep(ctx, sweepEvery) == nil {
		for _, c := range *s.opened.Load() {
			log := s.Log.With("cluster", c.Config.Name)
			err := capture.Deliver(ctx, c.Repository, archive.QueueIn(c.Spool.Dir, c.Config.QueueName()), log)
			if err != nil && ctx.Err() == nil {
				log.Warn("captured changes wait for a store", "error", err)
			}
		}
	}
}

// joinChanges joins the small objects of a cluster without a retention.
func (cw clusterWork) joinChanges(ctx context.Context, _ *slog.Logger, _ string) (_ JobReport, err error) {
	for _, store := range cw.Repository.Stores() {
		listed := cw.Repository.Changes().In(store).ListOutline(ctx, nil) // the service reports a store that is unreachable
		_, joinErr := archive.Retention{Listing: listed, Keep: archive.Forever}.Apply(ctx, false)
		err = errors.Join(err, joinErr)
	}
	return JobReport{}, err
}
