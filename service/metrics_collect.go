package service

import (
	"runtime"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/requorum/requorum/internal/diagnosis"
)

// Describe implements prometheus.Collector. It describes nothing, because the set of series changes.
func (m *metrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(to chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := metricEmitter{m.metricDefinitions, to}
	e.gauge(m.build, 1, m.version, m.commit, runtime.Version())
	configured := 0
	for name := range m.states {
		if name != "" { // "" is the service itself
			configured++
		}
	}
	e.gauge(m.clusters, float64(configured))
	if !m.reloaded.IsZero() || m.rejected {
		e.gauge(m.reloadOK, boolValue(!m.rejected))
		e.timestamp(m.reloadAt, m.reloaded)
	}
	for k, n := range m.notified {
		e.counter(m.notifications, n, k[0], k[1])
	}
	for name, c := range m.states {
		e.backups(name, c)
		e.runs(name, c)
		e.cluster(name, c)
	}
}

type metricEmitter struct {
	*metricDefinitions
	to chan<- prometheus.Metric
}

func (e metricEmitter) gauge(d *prometheus.Desc, value float64, labels ...string) {
	e.to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
}

func (e metricEmitter) counter(d *prometheus.Desc, value float64, labels ...string) {
	e.to <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, value, labels...)
}

// timestamp sends a time as seconds since 1970. The zero time has no series.
func (e metricEmitter) timestamp(d *prometheus.Desc, t time.Time, labels ...string) {
	if !t.IsZero() {
		e.gauge(d, float64(t.UnixMilli())/1e3, labels...)
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (e metricEmitter) backups(name string, c *clusterState) {
	if s := c.stored; s != nil {
		e.timestamp(e.lastTime, s.Last, name)
		e.timestamp(e.captured, s.Captured, name)
		if !s.Last.IsZero() {
			e.gauge(e.lastStored, float64(s.LastBytes), name)
		}
		e.gauge(e.failedBackups, float64(s.Failed), name)
		e.timestamp(e.verified, s.LastVerified, name)
		e.parts(name, s.Readiness)
		for store, n := range s.Backups {
			e.gauge(e.storedBackups, float64(n), name, store)
		}
		for store, ok := range s.Reachable {
			e.gauge(e.reachable, boolValue(ok), name, store)
		}
	}
	if b := c.backup; b != nil {
		e.gauge(e.lastDatabase, float64(b.Bytes), name)
		e.gauge(e.lastKeys, float64(b.Keys), name)
		for stage, s := range b.Seconds {
			e.gauge(e.stage, s, name, stage)
		}
	}
	if d := c.drill; !d.Time.IsZero() {
		e.timestamp(e.drilled, d.Time, name)
		e.gauge(e.drillRPO, d.RPO.Seconds(), name)
		e.gauge(e.drillRTO, d.RTO.Seconds(), name)
	}
	objectives := map[string]time.Duration{
		"rpo": c.objectives.RPO, "rto": c.objectives.RTO, "drill_age": c.objectives.DrillAge,
		"backup_age": c.objectives.BackupAge,
	}
	for objective, d := range objectives {
		if d > 0 {
			e.gauge(e.objective, d.Seconds(), name, objective)
		}
	}
	for store, r := range c.retention {
		results := map[string]int{"kept": r.Kept, "deleted": r.Deleted, "locked": r.Locked, "failed": r.Failed}
		for result, n := range results {
			e.gauge(e.retention, float64(n), name, store, result)
		}
	}
}

func (e metricEmitter) runs(name string, c *clusterState) {
	for k, n := range c.runs {
		e.counter(e.metricDefinitions.runs, n, name, k[0], k[1])
	}
	for k, n := range c.failures {
		e.counter(e.failures, n, name, k[0], k[1])
	}
	for kind, k := range c.kinds {
		e.gauge(e.active, k.active, name, kind)
		if k.ended {
			e.gauge(e.failing, boolValue(k.failing), name, kind)
			e.gauge(e.duration, k.seconds, name, kind)
		}
		e.timestamp(e.success, k.success, name, kind)
	}
	for kind, t := range c.next {
		e.timestamp(e.next, t, name, kind)
	}
	if c.role != "" {
		for _, role := range []string{"leader", "follower", "orphan"} {
			e.gauge(e.role, boolValue(c.role == role), name, role)
		}
	}
	if c.restoreHold != nil {
		e.gauge(e.hold, boolValue(*c.restoreHold), name)
	}
	for problem, severity := range c.problems {
		e.gauge(e.problem, 1, name, string(problem), string(severity))
	}
}

func (e metricEmitter) cluster(name string, c *clusterState) {
	o := c.observation
	if o == nil {
		return
	}
	e.timestamp(e.observed, o.Time, name)
	e.gauge(e.voters, float64(o.Voters), name)
	e.gauge(e.healthy, float64(o.Healthy), name)
	if margin, known := o.Margin(); known {
		e.gauge(e.margin, float64(margin), name)
	}
	e.counter(e.changes, c.changes, name)
	e.timestamp(e.ownCertificate, o.ClientCertificate, name)
	if o.Answered() {
		e.gauge(e.leader, boolValue(o.LeaderID != ""), name)
		e.gauge(e.revision, float64(o.Revision), name)
		e.gauge(e.term, float64(o.RaftTerm), name)
		for _, kind := range []string{"NOSPACE", "CORRUPT"} {
			active := slices.ContainsFunc(o.Alarms, func(a diagnosis.Alarm) bool { return a.Type == kind })
			e.gauge(e.alarm, boolValue(active), name, kind)
		}
	}
	for _, m := range o.Members {
		e.member(name, m, c.quota)
	}
}

func (e metricEmitter) member(name string, m diagnosis.ObservedMember, quota int64) {
	e.gauge(e.memberHealthy, boolValue(m.Healthy), name, m.Endpoint)
	e.timestamp(e.memberCertificate, m.Certificate, name, m.Endpoint)
	if m.SkewSeconds != nil {
		e.gauge(e.memberSkew, *m.SkewSeconds, name, m.Endpoint)
	}
	if !m.Answered {
		return
	}
	e.gauge(e.memberBytes, float64(m.DBBytes), name, m.Endpoint)
	e.gauge(e.memberUsed, float64(m.InUseBytes), name, m.Endpoint)
	if m.QuotaBytes > 0 {
		quota = m.QuotaBytes
	}
	if quota > 0 {
		e.gauge(e.memberQuota, float64(quota), name, m.Endpoint)
	}
	e.gauge(e.memberLag, float64(m.Lag), name, m.Endpoint)
}

// parts emits the readiness of a cluster. r can be nil.
func (e metricEmitter) parts(name string, r *diagnosis.Readiness) {
	if r == nil {
		return
	}
	for _, p := range r.Parts {
		for _, state := range []diagnosis.ReadinessState{diagnosis.ReadinessProven, diagnosis.ReadinessFailed,
			diagnosis.ReadinessNotTried} {
			e.gauge(e.readiness, boolValue(p.State == state), name, string(p.Subject), string(state))
		}
		if p.HasAge() {
			e.timestamp(e.readinessAt, p.Time, name, string(p.Subject))
		}
	}
}
