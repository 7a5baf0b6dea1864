package service

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/backup/capture"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/cloud"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

const (
	day      = 24 * time.Hour
	interval = 5 * time.Second
	lockTime = 30 * day

	idleTarget, busyTarget, lockedTarget = 120, 1400, 1555 // requests an hour
)

// A load is one cluster with the settings that init writes, in a mock of a cloud.
type load struct {
	cloud            string // s3 or azure
	isBusy, isLocked bool
	age              time.Duration // of the installation when serve starts
}

func (l load) expectAtMost(t *testing.T, name string, counted time.Duration, target float64) (perHour float64) {
	t.Run(l.cloud+"/"+name, func(t *testing.T) {
		if perHour = l.count(t, counted); perHour > target && target > 0 {
			t.Errorf("%.0f requests an hour, want at most %.0f", perHour, target)
		}
	})
	return perHour
}

func TestRequestsOfAnHour(t *testing.T) {
	need.Tier(t, need.CI)
	load{cloud: "s3"}.expectAtMost(t, "idle", time.Hour, idleTarget)
	load{cloud: "azure", isBusy: true}.expectAtMost(t, "busy", time.Hour, busyTarget)
}

// TestRequestsOfADay is the benchmark of the manual. It is a test, because only tests have a simulated clock.
func TestRequestsOfADay(t *testing.T) {
	need.Tier(t, need.Nightly)
	for _, name := range []string{"s3", "azure"} {
		load{cloud: name, age: 8 * day}.expectAtMost(t, "idle", day, idleTarget)
		load{cloud: name, age: 8 * day, isBusy: true}.expectAtMost(t, "busy", day, busyTarget)
		locked := load{cloud: name, isBusy: true, isLocked: true}
		first := locked.expectAtMost(t, "locked-new", day, lockedTarget)
		locked.age = lockTime
		locked.expectAtMost(t, "locked-old", day, 1.2*first)
	}
}

// manifestsAndRecords counts the reads of each such object.
type manifestsAndRecords struct {
	storage.Store
	mu    sync.Mutex
	reads map[string]int
}

func (s *manifestsAndRecords) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	if strings.HasSuffix(key, "/manifest.json") || strings.Contains(key, "/"+catalog.RunsPrefix) {
		s.mu.Lock()
		s.reads[key]++
		s.mu.Unlock()
	}
	return s.Store.Get(ctx, key, offset)
}

// take returns the number of objects, and those that were read more than once.
func (s *manifestsAndRecords) take() (objects int, repeated []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, reads := range s.reads {
		if reads > 1 {
			repeated = append(repeated, key)
		}
	}
	return len(s.reads), repeated
}

func TestOnlyVerificationReadsTwice(t *testing.T) {
	need.Tier(t, need.CI)
	mock := cloud.Start(t, cloud.Options{})
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(20 * time.Hour)
		s := load{cloud: "s3", age: 3 * time.Hour}.newSimulation(t, mock)
		s.makePast()
		verified, err := s.open(t.Context(), s.cfg, s.cfg.Clusters["dcs"], map[string]storage.Store{"main": mock})
		s.must(err)
		s.must(verified.Repository.Record(t.Context(), catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: "verify",
			Outcome: "ok", Cluster: "dcs", Started: time.Now().UTC(), Ended: time.Now().UTC()})) // else it is due
		counter := &manifestsAndRecords{reads: map[string]int{}}
		s.opened = func(cache *archive.CachedStore) { counter.Store, cache.Store = cache.Store, counter }
		defer s.serve()()

		time.Sleep(time.Minute)
		if objects, repeated := counter.take(); objects < 3 || len(repeated) > 0 {
			t.Errorf("in the first minute, %d objects were read, and these twice: %v", objects, repeated)
		}

		time.Sleep(2 * time.Hour)
		if _, repeated := counter.take(); len(repeated) == 0 {
			t.Error("the verification at midnight has not asked the store for its manifest")
		}
	})
}

// A damaged manifest shows no signature, so the listing leaves its backup out.
func TestVerificationFindsADamagedManifest(t *testing.T) {
	mock := cloud.Start(t, cloud.Options{})
	synctest.Test(t, func(t *testing.T) {
		s := load{cloud: "s3", age: 3 * time.Hour}.newSimulation(t, mock)
		s.makePast()
		store := &archive.CachedStore{Store: mock}
		c, err := s.open(t.Context(), s.cfg, s.cfg.Clusters["dcs"], map[string]storage.Store{"main": mock})
		s.must(err)
		damaged := history.Load(t.Context(), c.Repository).Snaps[1]
		s.must(mock.Delete(t.Context(), "dcs/"+damaged.ManifestKey()))
		_, err = mock.Put(t.Context(), "dcs/"+damaged.ManifestKey(), strings.NewReader("garbage"))
		s.must(err)

		work := clusterWork{servedCluster: c, caches: map[string]*archive.CachedStore{"main": store}}
		_, err = work.verify(t.Context(), slog.New(slog.DiscardHandler), "")
		if !errors.Is(err, backup.ErrVerify) || !strings.Contains(err.Error(), damaged.ID) {
			t.Errorf("got %v, want the damage of %s", err, damaged.ID)
		}
		if _, err = work.verify(t.Context(), slog.New(slog.DiscardHandler), ""); err != nil {
			t.Errorf("after it was marked as failed: %v", err)
		}
	})
}

// count runs serve, and returns its requests in an average hour. The start, with the first two backups, does not count.
func (l load) count(t *testing.T, counted time.Duration) (perHour float64) {
	var o cloud.Options
	if l.isLocked && l.cloud == "s3" {
		o.Versioned, o.Lock = true, storage.LockRule{For: lockTime}
	} else if l.isLocked {
		o.Immutable = lockTime
	}
	mock := cloud.Start(t, o)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(20 * time.Minute)
		s := l.newSimulation(t, mock)
		s.makePast()
		defer s.serve()()
		time.Sleep(time.Hour)
		mock.Counts()
		for range counted / time.Minute {
			if time.Sleep(time.Minute); l.isBusy && !l.isLocked {
				s.expectFewYoungObjects()
			}
		}
		requests, _ := mock.Counts()
		var kinds []string
		for _, kind := range slices.Sorted(maps.Keys(requests)) {
			perHour += float64(requests[kind]) / counted.Hours()
			kinds = append(kinds, fmt.Sprintf("%s %.1f", kind, float64(requests[kind])/counted.Hours()))
		}
		t.Logf("%.0f requests an hour: %s", perHour, strings.Join(kinds, ", "))
		segments := int(counted/interval) * 99 / 100 // a write at the very end of an interval can join the next one
		if requests["put snapshots"] == 0 || l.isBusy && requests["put changes"] < segments {
			t.Error("serve has not done its work")
		}
	})
	return perHour
}

// expectFewYoungObjects fails the test unless the changes of the last hour are in few objects, and nearly all of them
// are searched.
func (s *simulation) expectFewYoungObjects() {
	changes := archive.Archive{Stores: []archive.Store{{Name: "main", Store: storage.Prefix(s.mock, "dcs")}}}
	revision := s.member.revision()
	listed := changes.List(s.t.Context(), nil, max(0, revision-int64(time.Hour/interval)))
	stream := listed.Streams[len(listed.Streams)-1]
	results := stream.SearchResults()
	if len(stream.Objects) > capture.JoinAfter+12 || len(results) == 0 || results[0].Last < revision-capture.JoinAfter-2 {
		s.t.Fatalf("at revision %d, the last hour has %d objects and the results %v", revision, len(stream.Objects), results)
	}
}

type simulation struct {
	load
	t        *testing.T
	mock     *cloud.Server
	member   *simulatedMember
	cfg      *config.Config
	identity *age.X25519Identity
	log      *slog.Logger
	writer   archive.SegmentWriter
	opened   func(*archive.CachedStore) // can be nil
	service  *service                   // set by serve
}

func (s *simulation) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

// Write fails the test for each error that serve logs, because a job that fails sends fewer requests.
func (s *simulation) Write(line []byte) (int, error) {
	s.t.Errorf("%s", line)
	return len(line), nil
}

func (l load) newSimulation(t *testing.T, mock *cloud.Server) *simulation {
	every, dir := 1000*day, etcdtest.MemoryDir(t)
	if l.isBusy {
		every = interval
	}
	s := &simulation{load: l, t: t, mock: mock, member: newSimulatedMember(t, every)}
	s.log = slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelError}))
	store := fmt.Sprintf("bucket: %s, region: us-east-1, access_key: dummy, secret_key: dummy", cloud.Bucket)
	if l.cloud == "azure" {
		store = fmt.Sprintf("container: %s, account: dummy, account_key: ZHVtbXk=", cloud.Bucket)
	} else if l.isLocked {
		store += ", lock: 30d"
	}
	signer, err := drills.NewSigner()
	s.must(err)
	key, err := signer.PEM()
	s.must(err)
	s.must(os.WriteFile(filepath.Join(dir, "signing.key"), key, 0o600))
	s.identity, err = age.GenerateX25519Identity()
	s.must(err)
	s.must(os.WriteFile(filepath.Join(dir, "requorum.yaml"), fmt.Appendf(nil, `
clusters:
  dcs:
    endpoints: [%q]
    stores: [main]
    signing_key_file: signing.key
    signers: [%q]
    schedules: {snapshot: "@hourly", verify: "@daily"}
    capture: 5s
    retention: {hourly: 48, daily: 14, weekly: 8}
stores: {main: {%s: {%s, endpoint: %q}}}
spool_dir: spool
`, memberURL, signer.Public(), l.cloud, store, mock.URL), 0o600))
	s.cfg, err = config.Load(filepath.Join(dir, "requorum.yaml"), os.LookupEnv)
	s.must(err)
	return s
}

// open connects a cluster as the command does.
func (s *simulation) open(_ context.Context, cfg *config.Config, cl *config.Cluster, stores map[string]storage.Store,
) (servedCluster, error) {
	if s.opened != nil {
		s.opened(stores["main"].(*archive.CachedStore))
	}
	spool, configured := backup.Spool{Dir: string(cfg.SpoolDir), AllowMemory: true}, cl.Identity(s.member.connect)
	repo, err := repository.New(repository.Options{Cluster: cl.Name, Trust: cl.Trust(),
		Stores: []repository.Named{{Name: "main", Store: stores["main"]}}, Queue: archive.QueueIn(spool.Dir, cl.Name),
		Recipients: []age.Recipient{s.identity.Recipient()},
		Identities: func() ([]age.Identity, error) { return []age.Identity{s.identity}, nil }})
	return servedCluster{
		Config: cl, Repository: repo, Spool: spool,
		Check: check.Target{Name: cl.Name, Thresholds: check.ThresholdsOf(cl), Objectives: check.ObjectivesOf(cl),
			ConfiguredCluster: configured},
		Agents:   func() ([]agents.Configured, error) { return nil, nil },
		Observed: func(diagnosis.Survey) {},
		Take: func(ctx context.Context, log *slog.Logger, run string) (backup.Result, error) {
			client, err := s.member.connect(nil)
			if err != nil {
				return backup.Result{}, err
			}
			defer client.Close()
			return backup.Take(ctx, backup.TakeOptions{Cluster: cl.Name, Client: client, Configured: configured,
				Repository: repo, Spool: spool, RefuseHeld: true, ID: run, Version: "test", Log: log})
		},
		Expire: func(ctx context.Context, log *slog.Logger, run string) (backup.Expiry, error) {
			policy, _ := cl.Policy()
			o := s.expireOptions(cl, repo.Logging(log))
			o.ID, o.Log = run, log
			return backup.Expire(ctx, policy, false, o)
		},
		Verify: func(ctx context.Context, log *slog.Logger, repo *repository.Repository, snap catalog.Snapshot) (
			backup.Verification, error) {
			o := backup.VerifyOptions{Repository: repo, Spool: spool, Scope: backup.ScopeFull, Log: log}
			if cl.IdentityFile == "" {
				o.Scope = backup.ScopeStored
			}
			return backup.Verify(ctx, snap, o)
		},
	}, err
}

// expireOptions returns the options of retention that the command has.
func (s *simulation) expireOptions(cl *config.Cluster, repo *repository.Repository) backup.ExpireOptions {
	configured := cl.Identity(s.member.connect)
	return backup.ExpireOptions{Repository: repo, ClusterID: configured.RunningID, Cautious: true,
		ChangesFor: cl.ChangesFor(), DeleteAfter: time.Duration(cl.Retention.DeleteAfter),
		OtherCluster: func(ctx context.Context, h *history.History) string {
			if found := configured.CompareRunning(ctx, h); len(found) > 0 {
				return found[0].What
			}
			return ""
		}}
}

// makePast stores what serve would have stored by now.
func (s *simulation) makePast() {
	ctx, cl := s.t.Context(), s.cfg.Clusters["dcs"]
	c, err := s.open(ctx, s.cfg, cl, map[string]storage.Store{"main": s.mock})
	s.must(err)
	captured, step := c.Repository.Changes(), time.Hour
	if s.isLocked { // nothing is joined
		step = interval
	}
	stream := captured.NewStream("000000000000000a", time.Now())
	policy, _ := cl.Policy()
	for left := s.age; left > 0; left -= time.Hour {
		_, err := c.Take(ctx, s.log, "")
		s.must(err)
		s.must(c.Repository.Record(ctx, catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: "watch", Outcome: "ok",
			Cluster: cl.Name, Started: time.Now().UTC(), Ended: time.Now().UTC()}))
		if o := s.expireOptions(cl, c.Repository); left <= o.DeleteAfter+time.Hour { // from then on, the marks matter
			o.AcceptUnusual = true
			_, err = backup.Expire(ctx, policy, false, o)
			s.must(err)
		}
		if s.cloud == "azure" && left <= cl.ChangesFor()+2*day { // it shows no locks, so expire tries to join these
			s.writer.Trust = captured.Trust
		}
		if left <= day+time.Hour { // serve stores no search result unless it can read these
			s.writer.Trust, s.writer.Recipients = captured.Trust, captured.Recipients
		}
		for range time.Hour / step {
			first := s.member.revision() + 1
			if time.Sleep(step); s.isBusy {
				s.putChanges(captured, stream, archive.Span{First: first, Last: s.member.revision()})
			}
		}
	}
}

// putChanges stores an object with the writes of the member.
func (s *simulation) putChanges(captured *archive.Archive, stream *archive.Stream, span archive.Span) {
	label := archive.Label{Span: span, Time: time.Now(), Tag: stream.ClusterID}
	rowAt := func(revision int64) []byte {
		row, err := dbfile.RowOf(nil, writeAt(revision))
		s.must(err)
		return row
	}
	var before archive.Digest
	before.Add(rowAt(span.First - 1))
	s.writer.Begin(before.Sum())
	for revision := span.First; revision <= span.Last; revision++ {
		s.writer.Revision(revision, label.Time, false)
		s.writer.Row(rowAt(revision), false)
	}
	object, err := s.writer.End(stream, label)
	s.must(err)
	_, err = captured.Stores[0].Put(s.t.Context(), stream.Key(label), bytes.NewReader(object))
	s.must(err)
}

// serve is [Run] without its listener, which would stop the simulated clock.
func (s *simulation) serve() (stop func()) {
	o := program{Open: s.open, Log: s.log}
	events, err := newEvents(o, s.cfg)
	s.must(err)
	ctx, cancel := context.WithCancel(s.t.Context())
	clusters, err := (&server{program: o, events: events}).clusters(ctx, s.cfg)
	s.must(err)
	events.service = newService(serviceOptions{AtOnce: s.cfg.Serve.RunsAtOnce, Grace: time.Minute, Classify: classify,
		Events: events, Log: s.log})
	s.service = events.service
	var running sync.WaitGroup
	running.Go(func() { events.service.Run(ctx, clusters) })
	return func() {
		cancel()
		running.Wait()
	}
}
