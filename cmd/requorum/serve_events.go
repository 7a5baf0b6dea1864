package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/config"
	"github.com/requorum/requorum/internal/health"
	"github.com/requorum/requorum/internal/metrics"
	"github.com/requorum/requorum/internal/notify"
	"github.com/requorum/requorum/internal/problem"
	"github.com/requorum/requorum/internal/service"
	"github.com/requorum/requorum/storage"
)

// serveEvents forwards what happens in serve to the metrics and the notifications. It implements [service.Events].
type serveEvents struct {
	metrics  *metrics.Metrics
	notifier *notify.Notifier
	service  *service.Service // set before run

	receivers receiverSet // of the configuration in use; one goroutine reloads
	moments   momentLog

	mu       sync.Mutex
	clusters map[string]config.Cluster // by name, for their objectives
}

func newServeEvents(a *app, cfg *config.Config) (*serveEvents, error) {
	t := &serveEvents{metrics: metrics.New(version, thisVersion().Commit)}
	var err error
	if t.receivers, err = newReceivers(cfg, receiverSet{}); err != nil {
		return nil, err
	}
	t.notifier = notify.New(notify.Options{Audience: t.receivers.Audience, Host: hostname(),
		Sent: t.metrics.Notified, Failing: t.reportFailures, Log: a.log()})
	t.setClusters(cfg)
	t.metrics.Reloaded(true, time.Now())
	return t, nil
}

// reportFailures reports the receivers that accept no messages as a problem of the service itself.
func (t *serveEvents) reportFailures(failures []notify.Failure) {
	const source = "notifications"
	if len(failures) == 0 {
		t.service.Clear(source)
		return
	}
	var words []string
	for _, f := range failures {
		words = append(words, fmt.Sprintf("%s accepts no messages since %s: %s",
			f.Name, f.Since.UTC().Format("2006-01-02 15:04 MST"), f.What))
	}
	t.service.Raise(source, problem.Problem{Name: service.Notifications, Severity: problem.Warning,
		What: strings.Join(words, "; "), Advice: "correct the receiver, then: requorum notify test"})
}

// run sends notifications until ctx ends. It sends those that are due before it returns.
func (t *serveEvents) run(ctx context.Context) { t.notifier.Run(ctx) }

// setReceivers replaces the receivers of notifications.
func (t *serveEvents) setReceivers(l receiverSet) {
	t.receivers = l
	t.notifier.Replace(l.Audience)
}

// setClusters replaces the clusters whose objectives are exported.
func (t *serveEvents) setClusters(cfg *config.Config) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clusters = map[string]config.Cluster{}
	for _, cl := range cfg.Sorted() {
		t.clusters[cl.Name] = *cl
	}
}

// exportObjectives exports the objectives of a cluster as metrics.
func (t *serveEvents) exportObjectives(cluster string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if cl, ok := t.clusters[cluster]; ok {
		o := cl.Objectives
		t.metrics.Configured(cluster, metrics.Objectives{RPO: time.Duration(o.RPO), RTO: time.Duration(o.RTO),
			DrillAge: time.Duration(o.DrillAge)}, int64(cl.Thresholds.Quota))
	}
}

func (t *serveEvents) handler() http.Handler { return t.metrics.Handler() }
func (t *serveEvents) store(name string, s storage.Store) storage.Store {
	return t.metrics.Store(name, s)
}
func (t *serveEvents) reloaded(ok bool) { t.metrics.Reloaded(ok, time.Now()) }

func (t *serveEvents) observed(cluster string, o health.Observation) {
	t.metrics.Observed(cluster, o)
	t.moments.observed(cluster, o, time.Now())
}

// expired exports the results of retention in each store as metrics.
func (t *serveEvents) expired(cluster string, e backup.Expiry) {
	by := map[string]metrics.Retention{}
	for _, v := range e.Verdicts {
		r := by[v.Store]
		switch {
		case v.Deleted:
			r.Deleted++
		case v.Locked:
			r.Locked++
		case v.Err != nil:
			r.Failed++
		default:
			r.Kept++
		}
		by[v.Store] = r
	}
	t.metrics.Expired(cluster, by)
}

// RunStarted implements [service.Events].
func (t *serveEvents) RunStarted(r service.Run) { t.metrics.RunStarted(r.Cluster, string(r.Kind)) }

// RunEnded implements [service.Events].
func (t *serveEvents) RunEnded(r service.Run, res service.Result) {
	t.metrics.RunEnded(r.Cluster, string(r.Kind), metrics.Run{Outcome: string(res.Outcome), Reason: string(res.Reason),
		Started: r.Started, Ended: res.Ended})
	if res.Backup != "" { // also if a store lacks it, which is a problem of its own
		t.notifier.Beat(r.Cluster)
		t.metrics.BackedUp(r.Cluster, metrics.Backup{Bytes: res.Bytes, Keys: res.Keys, Seconds: res.Seconds})
	}
	if res.News != "" {
		t.notifier.News(notify.News{Cluster: r.Cluster, Name: string(r.Kind), What: res.News, Time: res.Ended.UTC()})
	}
}

// StateChanged implements [service.Events].
func (t *serveEvents) StateChanged(s service.State) {
	if s.Role == "" || s.Role == service.Follower {
		// Another replica reports the cluster, and two reports could differ.
		t.metrics.Forget(s.Cluster)
		t.notifier.Forget(s.Cluster)
	}
	if s.Role == "" {
		return
	}
	next := map[string]time.Time{}
	for kind, at := range s.Next {
		next[string(kind)] = at
	}
	if s.Role != service.Follower {
		t.exportObjectives(s.Cluster)
	}
	t.metrics.State(s.Cluster, string(s.Role), s.Held, next)
	if s.Stored == nil {
		return
	}
	if d := s.Stored.Drill; d != nil {
		t.metrics.Drilled(s.Cluster, metrics.Drill{Time: d.Time, RPO: d.RPO, RTO: d.RTO})
	}
	found := health.Stored{Snapshots: s.Stored.Backups}
	m := metrics.Stored{LastVerified: found.LastVerified(), Backups: map[string]int{}, Reachable: map[string]bool{}}
	if newest, ok := found.Newest(); ok {
		m.Last, m.LastBytes = newest.Time, newest.StoredBytes
	}
	for _, b := range s.Stored.Backups {
		if b.Failed() {
			m.Failed++
		}
		for _, store := range b.Stores {
			if s.Stored.StoreErr[store] == nil { // otherwise its number of backups is unknown
				m.Backups[store]++
			}
		}
	}
	for store, err := range s.Stored.StoreErr {
		m.Reachable[store] = err == nil
		if err == nil {
			m.Backups[store] += 0 // an empty store is exported with 0 backups
		}
	}
	t.metrics.Listed(s.Cluster, m)
}

// Alerted implements [service.Events].
func (t *serveEvents) Alerted(a service.Alert) {
	t.metrics.Problem(a.Cluster, a.Name, a.Severity, a.Over)
	switch {
	case a.Unseen:
		t.notifier.Drop(a.Cluster, a.Name)
		return
	case a.Over:
		t.notifier.Over(a.Cluster, a.Name)
		return
	case a.Quiet:
		return
	}
	t.notifier.Problem(notify.Alert{Cluster: a.Cluster, Problem: a.Problem, Since: a.Since,
		Happens:   strings.HasSuffix(a.Name, "_failed") || strings.HasSuffix(a.Name, "_partly"),
		Urgent:    a.Name == health.Quorum,
		Receivers: a.Name == service.Notifications,
	})
}
