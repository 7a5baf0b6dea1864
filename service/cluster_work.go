package service

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// clusterWork makes the work of the service for one cluster.
type clusterWork struct {
	servedCluster
	program  program
	events   *events
	wentBack *atomic.Bool // capture has recorded that, and the watcher does not know it yet

	leaderless *atomic.Pointer[[]message.Finding] // the agents that the watcher reports as without a leader

	listed    chan *history.History // for capture; see [clusterJobs.Listed]
	histories *historyCache
	caches    map[string]*archive.CachedStore // by store
	progress  *runProgress
	lineEnds  *atomic.Pointer[lineEnds]
	interval  time.Duration // between observations
}

// clusters returns the clusters of a configuration for the service. They share the open stores.
func (s *server) clusters(ctx context.Context, cfg *config.Config) ([]clusterJobs, error) {
	stores := map[string]storage.Store{}
	caches := map[string]*archive.CachedStore{}
	for name, st := range cfg.Stores {
		opened, err := st.OpenRetrying(ctx)
		if err != nil {
			return nil, err
		}
		caches[name] = archive.NewCachedStore(s.events.metrics.Store(name, opened))
		stores[name] = caches[name]
	}
	var all []clusterJobs
	var allOpened []servedCluster
	for _, cl := range cfg.Sorted() {
		opened, err := s.Open(ctx, cfg, cl, stores)
		var c clusterJobs
		if err == nil {
			c, err = clusterWork{servedCluster: opened, program: s.program, events: s.events, wentBack: new(atomic.Bool),
				listed: make(chan *history.History, 1), histories: &historyCache{backups: opened.Repository},
				caches: caches, leaderless: new(atomic.Pointer[[]message.Finding])}.serviceCluster(cfg)
		}
		if err != nil {
			return nil, fmt.Errorf("cluster %s: %w", cl.Name, err)
		}
		all, allOpened = append(all, c), append(allOpened, opened)
	}
	s.opened.Store(&allOpened)
	return all, nil
}

// serviceCluster returns the cluster for the service, with the functions that do its work.
func (cw clusterWork) serviceCluster(cfg *config.Config) (clusterJobs, error) {
	cl, repo := cw.Config, cw.Repository
	if cl.IsOutOfReach() {
		return clusterJobs{}, errors.New("serve needs endpoints: add them, or run backup --from-file, expire and check " +
			"from cron, with a configuration of their own")
	}
	cw.progress, cw.interval = newRunProgress(), time.Duration(cfg.Serve.Watch)
	cw.lineEnds = new(atomic.Pointer[lineEnds])
	cw.Check.Objectives = check.ServiceObjectivesOf(cl)
	var revision atomic.Int64 // of the last observation
	observed := cw.Observed
	cw.Observed = func(o diagnosis.Survey) {
		revision.Store(o.Revision)
		observed(o)
	}
	jobs, err := cw.jobs()
	if err != nil {
		return clusterJobs{}, err
	}
	settings, err := settingsHash(cfg, cl)
	if err != nil {
		return clusterJobs{}, err
	}
	var capturer capturer
	if cl.Capture > 0 {
		capturer = cw.capture
	}
	return clusterJobs{
		Capture: capturer,
		Listed:  cw.share,
		Drilled: cw.LastDrill,
		Readiness: func(ctx context.Context, h *history.History) (*diagnosis.Readiness, error) {
			return cw.Check.LastReadiness(ctx, cw.Check.ReadinessProbe(ctx, repo, h))
		},
		Name: cl.Name, Settings: settings, Repository: repo, Jobs: jobs,
		Jitter: time.Duration(cl.Schedules.Jitter), Deadline: time.Duration(cl.Schedules.Deadline),
		Interval: cw.interval,
		// One observation sends each request to all members at once, but asks one after the other for the member list.
		// A member that hangs costs the whole timeout, and some seconds to find out why.
		Timeout: time.Duration(max(len(cl.Endpoints), 3)+3) * (time.Duration(cl.Snapshot.DialTimeout) +
			3*time.Second),
		Watch: cw.watch,
		Judge: func(now time.Time, s Stored) []message.Finding {
			cw.lineEnds.Store(new(findLineEnds(s)))
			s.Verdicts, s.Revision = check.OpenVerdicts(s.Restores, s.Snaps), revision.Load()
			if s.Drill != nil {
				s.LastDrill = s.Drill.Time
			}
			s.allowForCapture(now, 2*time.Duration(cl.Capture)+captureGrace)
			all := s.Judge(cl.Name, now, cw.Check.Objectives)
			// The service itself reports the stores that do not answer, once for all clusters.
			if len(repository.StoreErrors(errors.Join(s.SnapsErr, s.HoldsErr))) > 0 {
				all = slices.DeleteFunc(all, func(p message.Finding) bool { return p.Name == Stores })
			}
			all = serviceProblems(cl.Name, append(all, s.defects.raised()...))
			hasStalled := cw.progress.hasStalled(s)
			for i, p := range all {
				all[i].Quiet = p.Name == check.ProblemHeld && !hasStalled
			}
			return all
		},
		Unproven: func(r catalog.Run) bool { return check.DescribeUnproven(r, nil, nil) != "" },
		List: func(ctx context.Context) (any, error) {
			h := history.Load(ctx, repo)
			if h.Warn(cw.program.Log.With("cluster", cl.Name)); h.SnapsErr != nil && len(h.Snaps) == 0 {
				return nil, h.SnapsErr
			}
			return backup.ListEntries(cw.Config.Name, h.Snaps), nil
		},
		Schedules: func(ctx context.Context, next int) (any, error) { return Upcoming(ctx, cl, repo, time.Now(), next) },
		Check: func(ctx context.Context) (any, error) {
			cw.forget("")
			return check.Run(ctx, cw.watchedTarget(), 0)
		},
	}, nil
}

// share implements [clusterJobs.Listed].
func (cw clusterWork) share(h *history.History) {
	cw.histories.share(h)
	select {
	case cw.listed <- h:
	default:
	}
}

// forget makes the next read of each object of the cluster below a prefix go to its store.
func (cw clusterWork) forget(prefix string) {
	path := cmp.Or(cw.Repository.Options().Path, cw.Config.Name)
	for _, store := range cw.Config.Stores {
		cw.caches[store].Forget(path + "/" + prefix)
	}
}

// settingsHash returns a hash that changes with any setting of the cluster, and with the secrets and authorities
// that clients read from files when they are made.
func settingsHash(cfg *config.Config, cl *config.Cluster) (string, error) {
	h := sha256.New()
	add := func(v any) error {
		text, err := json.Marshal(v)
		h.Write(text)
		return err
	}
	err := errors.Join(add(cl), add(cfg.SpoolDir), add(cfg.AllowTmpfsSpool), add(cfg.Serve.Watch))
	_, _ = io.WriteString(h, cl.Password.Reveal()+cfg.FilesHash(cl))
	for _, name := range cl.Stores {
		st := cfg.Stores[name]
		secrets, secretErr := st.Secrets()
		err = errors.Join(err, add(st), secretErr)
		_, _ = io.WriteString(h, strings.Join(secrets, "\n"))
	}
	return hex.EncodeToString(h.Sum(nil)), err
}
