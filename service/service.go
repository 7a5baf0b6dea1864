package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/schedules"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Work does one run. log names cluster, kind and run; run is the id for the record that it leaves. It must end
// soon after ctx ends, and undo what is incomplete.
type Work func(ctx context.Context, log *slog.Logger, run string) (JobReport, error)

// JobReport is the result of a run, beside its error. [jobResult] describes the fields.
type JobReport struct {
	Backup      string
	Time        time.Time
	Bytes       int64
	StoredBytes int64
	Keys        int64
	Seconds     map[string]float64
	Alerts      []string
	News        string // message to people about a successful run; "" for routine runs

	PortableAlerts []string // nil if Alerts mention no command
}

// job is one kind of work of a cluster.
type job struct {
	Schedule schedules.Schedule // zero: only after others, or on demand
	After    Kind               // also after each successful run of this kind; can be ""
	Record   string             // the kind that its records have in the stores; "" without records
	Work     Work               // nil: this version cannot do it, which is reported as a problem
}

// clusterJobs describes the work for one cluster.
type clusterJobs struct {
	Name     string
	Settings string // a hash that changes with the configuration of this cluster

	Repository *repository.Repository
	Jobs       map[Kind]job
	Jitter     time.Duration // the maximum delay of a run
	Deadline   time.Duration // of each run

	// Watch opens a watcher, which is closed by the function. last is the last observation of this term, or zero. nil:
	// the cluster is not watched.
	Watch    func(last Observation) (Watcher, func(), error)
	Interval time.Duration // between observations
	Timeout  time.Duration // the timeout of one observation; longer than Interval if members hang

	Capture capturer // can be nil
	// Listed receives the history of each routine listing. It must not block, and can be nil.
	Listed func(*history.History)

	// Judge returns the problems of the backups. It can be nil.
	Judge func(now time.Time, s Stored) []message.Finding

	// Unproven reports whether a restore or rollback left something open that a person has to acknowledge. It
	// can be nil.
	Unproven func(r catalog.Run) bool

	// Drilled returns the newest drill that proved a restore, or nil. The function is nil if no drills are expected.
	Drilled func(ctx context.Context) (*LastDrill, error)

	// Readiness returns the last answer to whether a restore would work. It gets the backups that were just listed. The
	// result is valid beside an error, but a newer one can exist. The function can be nil.
	Readiness func(ctx context.Context, h *history.History) (*diagnosis.Readiness, error)

	// List, Schedules and Check return what the commands with these names print as JSON.
	List      func(ctx context.Context) (any, error)
	Schedules func(ctx context.Context, next int) (any, error)
	Check     func(ctx context.Context) (any, error)
}

// elector shares clusters among replicas. *schedules.Elector implements it.
type elector interface {
	// Run keeps this replica's lease until ctx ends.
	Run(ctx context.Context)
	// Follow calls work when this replica must work for the name. It returns when ctx has ended and all work has
	// returned.
	Follow(ctx context.Context, name string, work func(ctx context.Context, t schedules.Term))
	// Stagger is a delay below limit that differs between replicas.
	Stagger(name string, limit time.Duration) time.Duration
	// Connected reports whether this replica has a lease, and returns the number of replicas.
	Connected() (lease bool, replicas int)
}

// serviceOptions configure a [service].
type serviceOptions struct {
	Elector elector // nil: this is the only replica
	AtOnce  int     // backups at once, and as many runs of other kinds beside them
	Grace   time.Duration

	// Classify returns the outcome of a run that returned this error.
	Classify func(error) (Outcome, failureReason)
	// Complete adds what a suggested command needs to find the cluster. It can be nil.
	Complete func(message.Command) message.Command

	Host, Version string // for records
	Events        Events // can be nil
	Log           *slog.Logger
	Now           func() time.Time
}

// smallAtOnce limits the number of simultaneous small requests of each kind.
const smallAtOnce = 32

// A service follows the schedules of all clusters, watches them, and records their problems. It gets the work as
// functions, and reports through [Events], so it knows neither etcd nor Prometheus. Its methods are safe for concurrent
// use.
type service struct {
	options  serviceOptions
	gate     *schedules.Gate
	small    *schedules.Gate // for listings and other small requests of many clusters
	problems *openProblems

	outages storeOutages

	mu       sync.Mutex
	runners  map[string]*clusterRunner
	removed  removedClusters
	grace    time.Duration
	stopping bool
	running  int           // runs under way
	idle     chan struct{} // closed when the service stops and the last run has ended
	beat     time.Time
	group    sync.WaitGroup // runners, including those that are ending
	parent   context.Context

	begun chan struct{} // closed when schedules are followed
}

// newService returns a service. Nothing happens before Run.
func newService(o serviceOptions) *service {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	s := &service{options: o, grace: o.Grace, gate: schedules.NewGate(o.AtOnce), small: schedules.NewGate(smallAtOnce),
		runners: map[string]*clusterRunner{}, idle: make(chan struct{}), begun: make(chan struct{})}
	s.problems = newOpenProblems(o.Now, s.reportAlert)
	s.problems.complete = o.Complete
	return s
}

// reportAlert passes a change of a problem on, and logs it.
func (s *service) reportAlert(a Alert) {
	s.events().Alerted(a)
	level, text := slog.LevelWarn, fmt.Sprintf("%s [alert: %s]", a.What, a.Name)
	switch {
	case a.Unseen:
		level, text = slog.LevelInfo, fmt.Sprintf("the alert %q is no longer watched; its cause may still exist", a.Name)
	case a.Over:
		level, text = slog.LevelInfo, fmt.Sprintf("the alert %q is resolved", a.Name)
	case a.Fading:
		level, text = slog.LevelDebug, fmt.Sprintf("the alert %q seems to be ending", a.Name)
	case isOfRun(a.Name):
		level = slog.LevelDebug // the run has logged it
	case a.First != "":
		text = fmt.Sprintf("%s. First: %s [alert: %s]", a.What, a.First, a.Name)
	}
	s.options.Log.Log(context.Background(), level, text, "cluster", a.Cluster, "problem", string(a.Name),
		"severity", string(a.Severity), "what", a.What, "first", a.First)
}

// Run serves until ctx ends. Then it begins no more runs, and current runs have the grace time to end before they are
// undone. At last it revokes the leases. Call Run only once.
func (s *service) Run(ctx context.Context, clusters []clusterJobs) {
	hard, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	session, endSession := context.WithCancel(context.WithoutCancel(ctx))
	defer endSession()
	var background sync.WaitGroup
	if s.options.Elector != nil {
		background.Go(func() { s.options.Elector.Run(session) })
		background.Go(func() { s.watchElector(ctx) })
	}
	s.mu.Lock()
	s.parent, s.beat = hard, time.Now()
	s.mu.Unlock()
	s.Apply(clusters)
	close(s.begun)
	s.pulse(ctx)

	s.waitForRuns()
	cancel(errStopping)
	s.group.Wait()
	endSession()
	background.Wait()
}

// waitForRuns begins no more runs, and waits until the current ones have ended or the grace time has passed.
func (s *service) waitForRuns() {
	s.mu.Lock()
	s.stopping = true
	limit := s.grace
	for _, cr := range s.runners {
		cr.retire()
	}
	if s.running == 0 {
		close(s.idle)
	}
	s.mu.Unlock()
	s.options.Log.Info(fmt.Sprintf("stopping; waiting up to %s for running work", catalog.Age(limit)), "grace", limit)
	grace := time.NewTimer(limit)
	defer grace.Stop()
	select {
	case <-s.idle:
	case <-grace.C:
		s.options.Log.Warn("the time to wait has ended, so the running work is cancelled")
	}
}

// Begun returns a channel that is closed when Run follows the schedules.
func (s *service) Begun() <-chan struct{} { return s.begun }

// errStopping is the reason why runs end with the service.
var errStopping = errors.New("the service stops")

// pulse shows that the service is alive while ctx lasts.
func (s *service) pulse(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		s.mu.Lock()
		s.beat = time.Now()
		s.forgetRemoved()
		s.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// Alive returns an error if the service hangs. It is for health checks and watchdogs.
func (s *service) Alive() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if since := time.Since(s.beat); !s.stopping && since > 30*time.Second {
		return fmt.Errorf("the service has not moved for %s", since.Round(time.Second))
	}
	return nil
}

// Ready returns an error if schedules are not followed.
func (s *service) Ready() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.parent == nil:
		return errors.New("the service has not begun")
	case s.stopping:
		return errStopping
	}
	return nil
}

// Apply replaces the clusters by those of a changed configuration. Running runs continue with the old one, also those
// of removed clusters. A changed schedule applies immediately.
func (s *service) Apply(clusters []clusterJobs) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return
	}
	for name, cr := range s.runners {
		if !slices.ContainsFunc(clusters, func(c clusterJobs) bool { return c.Name == name }) {
			delete(s.runners, name)
			cr.remove()
			s.options.Log.Info("the cluster is not served any more", "cluster", name)
		}
	}
	s.restoreRemoved(clusters)
	for _, c := range clusters {
		if cr := s.runners[c.Name]; cr != nil {
			cr.replace(c)
			continue
		}
		cr := newClusterRunner(s, c)
		s.runners[c.Name] = cr
		ctx, cancel := context.WithCancelCause(s.parent)
		s.group.Go(func() {
			defer cancel(nil)
			cr.run(ctx, cancel)
		})
	}
}

// Limit changes how many backups, and how many runs of other kinds, can run at once, and how long runs can continue
// when the service stops. Current runs continue.
func (s *service) Limit(atOnce int, grace time.Duration) {
	s.gate.Limit(atOnce)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.grace = grace
}

// Raise reports a problem of the service itself, one for each source.
func (s *service) Raise(source string, p message.Finding) { s.problems.set("", source, p) }

// Clear reports that the problem of a source has ended.
func (s *service) Clear(source string) { s.problems.set("", source) }

// unit returns the unit of a cluster.
func (s *service) unit(cluster string) (*clusterRunner, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cr := s.runners[cluster]; cr != nil {
		return cr, nil
	}
	return nil, fmt.Errorf("%w: %q", errNoCluster, cluster)
}

// sorted returns all units, sorted by name.
func (s *service) sorted() []*clusterRunner {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []*clusterRunner
	for _, name := range slices.Sorted(maps.Keys(s.runners)) {
		all = append(all, s.runners[name])
	}
	return all
}

// beginRun counts a run. It returns false if the service stops, and the run must not begin.
func (s *service) beginRun() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return false
	}
	s.running++
	return true
}

func (s *service) endRun() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running--; s.running == 0 && s.stopping {
		close(s.idle)
	}
}

func (s *service) events() Events {
	if s.options.Events == nil {
		return noEvents{}
	}
	return s.options.Events
}

// noEvents discards all events.
type noEvents struct{}

func (noEvents) RunStarted(jobRun)            {}
func (noEvents) RunEnded(jobRun, jobResult)   {}
func (noEvents) StateChanged(runnerState)     {}
func (noEvents) Alerted(Alert)                {}
func (noEvents) Restored(string, catalog.Run) {}
