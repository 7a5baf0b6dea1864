package service

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/notify"
	"github.com/requorum/requorum/storage/catalog"
)

// events forwards what happens in serve to the metrics, the notifications and systemd. It implements [Events].
type events struct {
	metrics  *metrics
	notifier *notify.Notifier
	status   *unitStatus
	service  *service // set before the notifier runs

	receivers config.Receivers // of the configuration in use; one goroutine reloads

	mu       sync.Mutex
	clusters map[string]config.Cluster // by name, for their objectives
}

func newEvents(p program, cfg *config.Config) (*events, error) {
	e := &events{metrics: newMetrics(p.Version, p.Commit), status: newUnitStatus(systemd{log: p.Log}.status)}
	var err error
	if e.receivers, err = config.NewReceivers(cfg, p.Host, config.Receivers{}); err != nil {
		return nil, err
	}
	e.notifier = notify.New(notify.Options{Audience: e.receivers.Audience, Host: p.Host,
		Confirm:         func(ctx context.Context, cluster string) { e.service.ConfirmOutage(ctx, cluster) },
		ConfirmRecovery: func(ctx context.Context, cluster string) { e.service.ObserveAgain(ctx, cluster) },
		Sent:            e.metrics.Notified, Failing: e.reportFailures, Log: p.Log})
	e.setClusters(cfg)
	e.metrics.Reloaded(true, time.Now())
	return e, nil
}

// reportFailures reports the receivers that accept no messages as a problem of the service itself.
func (e *events) reportFailures(failures []notify.Failure) {
	const source = "notifications"
	if len(failures) == 0 {
		e.service.Clear(source)
		return
	}
	var words []string
	for _, f := range failures {
		words = append(words, fmt.Sprintf("%s accepts no messages since %s: %s",
			f.Name, f.Since.UTC().Format("2006-01-02 15:04 MST"), f.What))
	}
	e.service.Raise(source, message.Finding{Name: Notifications, Severity: message.Warning,
		What: strings.Join(words, "; "),
	}.Offering(message.RunGlobal("notify test").After("correct the receiver")))
}

// setReceivers replaces the receivers of notifications.
func (e *events) setReceivers(l config.Receivers) {
	e.receivers = l
	e.notifier.Replace(l.Audience)
}

// setClusters replaces the clusters whose objectives are exported.
func (e *events) setClusters(cfg *config.Config) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.clusters = map[string]config.Cluster{}
	for _, cl := range cfg.Sorted() {
		e.clusters[cl.Name] = *cl
	}
}

// exportObjectives exports the objectives of a cluster as metrics.
func (e *events) exportObjectives(cluster string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if cl, ok := e.clusters[cluster]; ok {
		o, backupAge := cl.Objectives, check.ServiceObjectivesOf(&cl).BackupAge
		e.metrics.Configured(cluster, objectiveSample{RPO: time.Duration(o.RPO), RTO: time.Duration(o.RTO),
			DrillAge: time.Duration(o.DrillAge), BackupAge: backupAge}, int64(cl.Thresholds.Quota))
	}
}

// expired exports the results of retention in each store as metrics.
func (e *events) expired(cluster string, expiry backup.Expiry) {
	by := map[string]retentionSample{}
	for _, v := range expiry.Verdicts {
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
	e.metrics.Expired(cluster, by)
}

// RunStarted implements [Events].
func (e *events) RunStarted(r jobRun) { e.metrics.RunStarted(r.Cluster, string(r.Kind)) }

// RunEnded implements [Events].
func (e *events) RunEnded(r jobRun, res jobResult) {
	e.metrics.RunEnded(r.Cluster, string(r.Kind), runSample{Outcome: string(res.Outcome), Reason: string(res.Reason),
		Started: r.Started, Ended: res.Ended})
	if res.Backup != "" { // also if a store lacks it, which is a problem of its own
		e.notifier.Beat(r.Cluster)
		e.metrics.BackedUp(r.Cluster, backupSample{Bytes: res.Bytes, Keys: res.Keys, Seconds: res.Seconds})
	}
	if res.News != "" {
		e.notifier.News(notify.News{Cluster: r.Cluster, Name: string(r.Kind), What: res.News, Time: res.Ended.UTC()})
	}
}

// Restored implements [Events].
func (e *events) Restored(cluster string, r catalog.Run) {
	what := fmt.Sprintf("%s %s ended at %s", r.Kind, r.ID, r.Ended.UTC().Format("2006-01-02 15:04:05 MST"))
	if r.Snapshot != "" {
		what += ", from backup " + r.Snapshot
	}
	if r.User != "" {
		what += fmt.Sprintf("; %s ran it on %s", r.User, r.Host)
	}
	e.notifier.News(notify.News{Cluster: cluster, Name: r.Kind, What: message.SafeLine(what), Time: r.Ended.UTC()})
}

// StateChanged implements [Events].
func (e *events) StateChanged(s runnerState) {
	if s.Role == "" || s.Role == Follower {
		// Another replica reports the cluster, and two reports could differ.
		e.metrics.Forget(s.Cluster)
		e.notifier.Forget(s.Cluster)
	}
	e.notifier.SetPending(s.Cluster, s.Pending)
	if s.Changing {
		e.notifier.Pause(s.Cluster)
	} else {
		e.notifier.Resume(s.Cluster)
	}
	if s.Role == "" {
		return
	}
	next := map[string]time.Time{}
	for kind, at := range s.Next {
		next[string(kind)] = at
	}
	if s.Role != Follower {
		e.exportObjectives(s.Cluster)
	}
	e.metrics.State(s.Cluster, string(s.Role), s.Held, next)
	if s.Stored == nil {
		return
	}
	if d := s.Stored.Drill; d != nil {
		e.metrics.Drilled(s.Cluster, drillSample{Time: d.Time, RPO: d.RPO, RTO: d.RTO})
	}
	m := storedSample{LastVerified: s.Stored.LastVerified(), Backups: map[string]int{}, Reachable: map[string]bool{}}
	m.Captured, m.Readiness = s.StoredUntil(), s.Stored.Readiness
	if newest, ok := catalog.Newest(s.Stored.Snaps); ok {
		m.Last, m.LastBytes = catalog.DateOf(newest, s.Stored.Snaps, time.Now()), newest.StoredBytes
	}
	for _, b := range s.Stored.Snaps {
		if b.Failed() || len(b.Damaged) > 0 {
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
	e.metrics.Listed(s.Cluster, m)
}

// Alerted implements [Events].
func (e *events) Alerted(a Alert) {
	e.metrics.Problem(a.Cluster, a.Name, a.Severity, a.Over)
	e.status.Update(a)
	switch {
	case a.Unseen:
		e.notifier.Drop(a.Cluster, a.Name)
		return
	case a.Over:
		e.notifier.Over(a.Cluster, a.Name)
		return
	case a.Quiet:
		return
	}
	e.notifier.Problem(notify.Alert{Cluster: a.Cluster, Finding: a.Finding, Since: a.Since,
		Happens:   isOfRun(a.Name),
		Drifts:    a.Name == check.ProblemWentBack || a.Name == check.ProblemDeletion || a.Name == check.ProblemNoSpace,
		Urgent:    a.Name == check.ProblemQuorum || a.First != "",
		Receivers: a.Name == Notifications,
	})
}
