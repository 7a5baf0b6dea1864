package capture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// A fixture is a cluster with two stores, on a simulated clock. The cluster's mutex also guards the results.
type fixture struct {
	*fakeCluster
	t           *testing.T
	dir, note   string
	stores      []*limitedStore
	limited     *repository.Repository // for capture
	direct      *repository.Repository // the same objects without limits and faults
	isSpoolFull atomic.Bool
	stop        func()

	tries, returns atomic.Int32 // calls of Tried and StoreIsBack

	clockStep atomic.Int64 // by how much the clock of the next backup is ahead

	backups []int64 // their revisions
	falls   int
	status  Status
}

// runCases runs each case with a capture that has taken one backup at revision 4, and has stored revisions 5 and 6.
func runCases(t *testing.T, cases map[string]func(*fixture)) {
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.write(3)
				f.start()
				f.expect(1)
				f.write(2)
				f.expect(1)
				cases[name](f)
			})
		})
	}
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{fakeCluster: newFakeCluster(t), t: t, dir: etcdtest.MemoryDir(t), note: "note"}
	var limited, direct []repository.Named
	for _, name := range []string{"main", "offsite"} {
		s := &limitedStore{Store: memory.New(nil)}
		f.stores = append(f.stores, s)
		limited = append(limited, repository.Named{Name: name, Store: s})
		direct = append(direct, repository.Named{Name: name, Store: s.Store})
	}
	var err error
	f.limited, err = repository.New(repository.Options{Cluster: "dcs", Stores: limited})
	f.must(err)
	f.direct, err = repository.New(repository.Options{Cluster: "dcs", Stores: direct})
	f.must(err)
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// free leaves less than a backup needs, or nothing.
func (f *fixture) free(string) (int64, error) {
	if f.isSpoolFull.Load() {
		return 0, nil
	}
	return 50e6, nil
}

func (f *fixture) queueDir() archive.Queue { return archive.QueueIn(f.dir, f.note) }

func (f *fixture) log() *slog.Logger { return slog.New(slog.NewTextHandler(f.t.Output(), nil)) }

func (f *fixture) newQueue() *queue {
	q, err := newQueue(f.limited.Changes(), f.queueDir(), f.log())
	f.must(err)
	q.free = f.free
	return q
}

// obstacle returns the first one of any store.
func (s Status) obstacle() (err error) {
	for _, store := range s.Stores {
		err = cmp.Or(err, store.Obstacle)
	}
	return err
}

// kill ends capture, and lets it write nothing more.
func (f *fixture) kill() {
	synctest.Wait()
	for _, fault := range []*atomic.Bool{&f.isSpoolFull, &f.stores[0].isAway, &f.stores[1].isAway} {
		defer fault.Store(fault.Swap(true))
	}
	f.stop()
}

func (f *fixture) start() {
	ctx, cancel := context.WithCancel(f.t.Context())
	q := f.newQueue()
	var running sync.WaitGroup
	running.Go(func() {
		run(ctx, Options{
			Interval: time.Second, Connect: f.connect, Repository: f.limited,
			Queue: archive.Queue(q.dir), Log: f.log(),
			Report:      func(s Status) { f.locked(func() { f.status = s }) },
			Tried:       func() { f.tries.Add(1) },
			StoreIsBack: func() { f.returns.Add(1) },
			Backup: func(context.Context) bool {
				if err := f.backup(catalog.SourceLive); err != nil {
					f.t.Error(err)
				}
				return true
			},
			WentBack: func(context.Context, *etcd.Client, catalog.Seen) error {
				f.locked(func() { f.falls++ })
				return nil
			},
		}, q)
	})
	f.stop = func() {
		cancel()
		running.Wait()
	}
	f.t.Cleanup(f.stop)
}

// restart changes the cluster while capture does not run.
func (f *fixture) restart(change func()) {
	f.stop()
	f.locked(change)
	f.start()
}

// backup stores a backup without a database in both stores, or in the first one while the second is away.
func (f *fixture) backup(source string) error {
	ctx, m := context.Background(), catalog.Manifest{Source: source, Version: "test", RaftTerm: 2}
	f.locked(func() {
		if m.Revision, m.ClusterID = f.revision(), etcd.HexID(f.id); source == catalog.SourceLive {
			f.backups = append(f.backups, m.Revision)
		}
	})
	m.HashKV.Revision = m.Revision
	line, isNew, _, err := f.direct.Continue(ctx,
		catalog.Seen{ClusterID: m.ClusterID, Revision: m.Revision, RaftTerm: 2, Time: time.Now()})
	if source == catalog.SourceImport {
		line.Line, line.Source, line.Time, isNew = "l0123456789a", catalog.LineImport, time.Now(), true
	}
	if err == nil && isNew {
		err = f.direct.OpenLine(ctx, line)
	}
	if err != nil {
		return err
	}
	now := time.Now().Add(time.Duration(f.clockStep.Swap(0)))
	u, err := f.direct.Begin(ctx, catalog.NewSnapshot(line.Line, now, m.Revision, false))
	if err != nil {
		return err
	}
	_, err = u.Data(ctx, func(context.Context) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader("database")), nil
	})
	_, commitErr := u.Commit(ctx, m)
	if f.stores[1].isAway.Load() {
		return errors.Join(err, commitErr)
	}
	return errors.Join(err, commitErr, f.direct.Copy(ctx, u.Snapshot(), "offsite", nil))
}

// await waits until the status meets a condition.
func (f *fixture) await(what string, condition func(Status) bool) {
	f.t.Helper()
	for began := time.Now(); !condition(f.lastStatus()); time.Sleep(time.Second) {
		if time.Since(began) > 5*time.Minute {
			f.t.Fatalf("waited five minutes for %s; the status is %v", what, f.lastStatus())
		}
	}
}

func (f *fixture) lastStatus() (s Status) {
	f.locked(func() { s = f.status })
	return s
}

// expect waits until capture reports that all is stored. Each store must then have the cluster's rows since the last
// backup, and capture must have taken so many backups.
func (f *fixture) expect(backups int) {
	f.t.Helper()
	since := time.Now().Add(2 * time.Second)
	f.await("all changes", func(s Status) bool {
		return s.obstacle() == nil && s.Stored.After(since) && s.Stores[0].Stored.Equal(s.Stores[1].Stored)
	})
	var taken []int64
	if f.locked(func() { taken = f.backups }); len(taken) != backups {
		f.t.Fatalf("backups were taken at %v, want %d of them", taken, backups)
	}
	f.expectIn("main")
	f.expectIn("offsite")
}

func (f *fixture) streams(store string) []*archive.Stream {
	return f.direct.Changes().In(store).List(f.t.Context(), nil, 0).Streams
}

// expectIn compares the streams of a store with the cluster's history, and returns the TTLs and the late revisions of
// the last one. One stream must reach from the last backup to the end.
func (f *fixture) expectIn(store string) (ttls map[int64]int64, late []int64) {
	f.t.Helper()
	var history [][]*mvccpb.Event
	var base int64
	streams := f.streams(store)
	f.locked(func() { history, base = f.history, f.backups[len(f.backups)-1]; streams = streams[f.falls:] })
	reach := base
	for _, s := range streams {
		reach = max(reach, s.Reach(catalog.Moment{Revision: base}).Revision)
		for _, span := range s.Spans() {
			var got, want []string
			for _, e := range slices.Concat(history[span.First : span.Last+1]...) {
				want = append(want, fmt.Sprint(e.Kv.ModRevision, e.Type == mvccpb.DELETE, e.Kv.Key, e.Kv.Value))
			}
			file, err := os.CreateTemp(f.dir, "")
			f.must(err)
			chain := f.direct.Changes().Fetch(f.t.Context(), s, span, file)
			ttls, err = chain.Rows(f.t.Context(), "", func(r archive.Row) error {
				var kv mvccpb.KeyValue
				err := proto.Unmarshal(r.Data, &kv)
				if got = append(got, fmt.Sprint(r.Revision, r.Deleted, kv.Key, kv.Value)); r.Late {
					late = append(late, r.Revision)
				}
				return err
			})
			if f.must(errors.Join(err, chain.Broken, file.Close())); !slices.Equal(got, want) {
				f.t.Fatalf("the %d rows of %s in %s are not the %d of the cluster", len(got), span, store, len(want))
			}
		}
	}
	if want := int64(len(history) - 1); reach != want {
		f.t.Fatalf("store %s reaches revision %d, want %d", store, reach, want)
	}
	return ttls, late
}

// A limitedStore has the rights of the role that only writes: it puts, lists, and reads lines and manifests.
type limitedStore struct {
	storage.Store
	hangs, isAway, mayRead atomic.Bool
}

func (s *limitedStore) wait(ctx context.Context) (err error) {
	if s.isAway.Load() {
		return storage.ErrUnreachable
	}
	for err == nil && s.hangs.Load() {
		err = timeout.Sleep(ctx, time.Second)
	}
	return err
}

func (s *limitedStore) Put(ctx context.Context, key string, r io.Reader) (storage.Object, error) {
	if err := s.wait(ctx); err != nil {
		return storage.Object{}, err
	}
	return s.Store.Put(ctx, key, r)
}

func (s *limitedStore) List(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	if err := s.wait(ctx); err != nil {
		return func(yield func(storage.Object, error) bool) { yield(storage.Object{}, err) }
	}
	return s.Store.List(ctx, prefix, after)
}

func (s *limitedStore) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	if err := s.wait(ctx); err != nil {
		return nil, err
	}
	if !s.mayRead.Load() && !strings.Contains(key, "/lines/") && !strings.HasSuffix(key, "/manifest.json") {
		return nil, storage.ErrDenied
	}
	return s.Store.Get(ctx, key, offset)
}

func (s *limitedStore) Delete(context.Context, string) error { return storage.ErrDenied }
