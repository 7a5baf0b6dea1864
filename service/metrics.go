package service

import (
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// metrics exposes what the service does and finds to Prometheus, with its own registry.
//
// The service reports plain values. metrics keeps the newest of each, and a scrape reads them. An unknown value has no
// series, not a zero. A cluster that is removed from the configuration loses its series immediately. Labels have a
// fixed set of values: names and endpoints from the configuration, and the words in docs/reference/metrics.md. All
// methods are safe for concurrent use.
type metrics struct {
	*metricDefinitions
	registry        *prometheus.Registry
	version, commit string

	mu       sync.Mutex
	states   map[string]*clusterState // by cluster
	reloaded time.Time
	rejected bool                  // the configuration that was read last
	notified map[[2]string]float64 // by receiver and outcome
}

// clusterState contains the newest values of one cluster.
type clusterState struct {
	runs     map[[2]string]float64 // kind, outcome
	failures map[[2]string]float64 // kind, reason
	kinds    map[string]kindState
	next     map[string]time.Time

	stored      *storedSample
	backup      *backupSample
	drill       drillSample
	objectives  objectiveSample
	retention   map[string]retentionSample // by store
	role        string
	restoreHold *bool

	observation *diagnosis.Survey
	quota       int64 // for members that do not report theirs
	leader      string
	changes     float64
	problems    map[message.Code]message.Severity
}

// kindState contains the newest values of one kind of runs.
type kindState struct {
	ended           bool
	failing         bool
	success         time.Time
	seconds, active float64
}

// newMetrics returns Metrics with a registry that also has the metrics of the Go runtime and the process.
func newMetrics(version, commit string) *metrics {
	m := &metrics{
		metricDefinitions: define(), registry: prometheus.NewRegistry(), version: version, commit: commit,
		states: map[string]*clusterState{}, notified: map[[2]string]float64{},
	}
	m.registry.MustRegister(m, m.operations, m.bytes, m.seconds, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Handler returns the HTTP handler for Prometheus.
func (m *metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{Registry: m.registry})
}

// lockState locks m.mu and returns the state of a cluster. The caller must unlock m.mu.
func (m *metrics) lockState(name string) *clusterState {
	m.mu.Lock()
	c := m.states[name]
	if c == nil {
		c = &clusterState{
			runs: map[[2]string]float64{}, failures: map[[2]string]float64{}, kinds: map[string]kindState{},
			retention: map[string]retentionSample{}, problems: map[message.Code]message.Severity{},
		}
		m.states[name] = c
	}
	return c
}

// Forget removes a cluster that is no longer in the configuration.
func (m *metrics) Forget(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.states, name)
}

// Reloaded reports that the configuration was read, and whether it is in use or was rejected.
func (m *metrics) Reloaded(ok bool, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rejected = !ok
	if ok {
		m.reloaded = at
	}
}

// Notified counts a notification to a kind of receiver.
func (m *metrics) Notified(receiver string, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	outcome := "ok"
	if !ok {
		outcome = "failed"
	}
	m.notified[[2]string{receiver, outcome}]++
}

// RunStarted reports the start of a run.
func (m *metrics) RunStarted(cluster, kind string) {
	c := m.lockState(cluster)
	defer m.mu.Unlock()
	k := c.kinds[kind]
	k.active++
	c.kinds[kind] = k
}

// runSample is a finished run.
type runSample struct {
	Outcome string // ok, partly, failed, skipped or stopped
	Reason  string // one of the words in the reference; "" if ok
	Started time.Time
	Ended   time.Time
}

// RunEnded reports the end of a run. The outcomes skipped and stopped do not change whether the kind is failing.
func (m *metrics) RunEnded(cluster, kind string, r runSample) {
	c := m.lockState(cluster)
	defer m.mu.Unlock()
	k := c.kinds[kind]
	k.active = max(0, k.active-1)
	c.runs[[2]string{kind, r.Outcome}]++
	if r.Reason != "" {
		c.failures[[2]string{kind, r.Reason}]++
	}
	switch r.Outcome {
	case "ok", "partly":
		k.ended, k.failing, k.success, k.seconds = true, false, r.Ended, r.Ended.Sub(r.Started).Seconds()
	case "failed":
		k.ended, k.failing, k.seconds = true, true, r.Ended.Sub(r.Started).Seconds()
	}
	c.kinds[kind] = k
}

// backupSample describes a backup that this replica took.
type backupSample struct {
	Bytes, Keys int64
	Seconds     map[string]float64 // by stage
}

// BackedUp reports a new backup. Backups of a follower, which takes them only on demand, are ignored. Otherwise, the
// follower would continue to show them after newer backups of the leader.
func (m *metrics) BackedUp(cluster string, b backupSample) {
	c := m.lockState(cluster)
	defer m.mu.Unlock()
	if c.role == "follower" {
		return
	}
	b.Seconds = maps.Clone(b.Seconds)
	c.backup = &b
}

// storedSample summarizes the backups in the stores.
type storedSample struct {
	Last         time.Time // time of the newest proven backup, or zero
	LastBytes    int64     // its size in one store
	Captured     time.Time // with capture: the last moment at which everything was known to be stored
	LastVerified time.Time // zero if no backup was verified
	Failed       int       // number of backups that failed their last verification
	Backups      map[string]int
	Reachable    map[string]bool // by store, whether it could be listed

	Readiness *diagnosis.Readiness // nil if it is unknown
}

// Listed reports the content of the stores.
func (m *metrics) Listed(cluster string, s storedSample) {
	c := m.lockState(cluster)
	defer m.mu.Unlock()
	s.Backups, s.Reachable = maps.Clone(s.Backups), maps.Clone(s.Reachable)
	c.stored = &s
}

// drillSample is a successful drill.
type drillSample struct {
	Time     time.Time
	RPO, RTO time.Duration // as measured
}

// Drilled reports the last drill.
func (m *metrics) Drilled(cluster string, d drillSample) {
	c := m.lockState(cluster)
	defer m.mu.Unlock()
	c.drill = d
}

// objectiveSample are the objectives in the configuration. Zero means not configured.
type objectiveSample struct {
	RPO, RTO, DrillAge time.Duration
	BackupAge          time.Duration // follows from the schedule, in the place of an RPO
}

// Configured reports the objectives of a cluster, and the quota in bytes for members that do not report theirs. 0 means
// unknown.
func (m *metrics) Configured(cluster string, o objectiveSample, quota int64) {
	c := m.lockState(cluster)
	defer m.mu.Unlock()
	c.objectives, c.quota = o, quota
}

// retentionSample is the result of an expiry in one store, as numbers of backups.
type retentionSample struct{ Kept, Deleted, Locked, Failed int }

// Expired reports the results of the last expiry by store.
func (m *metrics) Expired(cluster string, byStore map[string]retentionSample) {
	c := m.lockState(cluster)
	defer m.mu.Unlock()
	c.retention = maps.Clone(byStore)
}

// State reports the role of this replica (leader, follower, orphan), whether a restore is in progress, and when the
// next run of each kind is due.
func (m *metrics) State(cluster, role string, restoreHold bool, next map[string]time.Time) {
	c := m.lockState(cluster)
	defer m.mu.Unlock()
	c.role, c.restoreHold, c.next = role, &restoreHold, maps.Clone(next)
}

// Observed reports the last check of a cluster.
func (m *metrics) Observed(cluster string, o diagnosis.Survey) {
	c := m.lockState(cluster)
	defer m.mu.Unlock()
	if o.LeaderID != "" {
		if c.leader != "" && c.leader != o.LeaderID {
			c.changes++
		}
		c.leader = o.LeaderID
	}
	c.observation = &o
}

// Problem reports that a problem with this severity exists, or that it is solved.
func (m *metrics) Problem(cluster string, name message.Code, severity message.Severity, solved bool) {
	c := m.lockState(cluster)
	defer m.mu.Unlock()
	if solved {
		delete(c.problems, name)
		return
	}
	c.problems[name] = severity
}
