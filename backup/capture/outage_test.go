package capture

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

func (f *fixture) setAway(isAway bool) {
	for _, s := range f.stores {
		s.isAway.Store(isAway)
	}
}

func (f *fixture) allowReading() {
	for _, s := range f.stores {
		s.mayRead.Store(true)
	}
}

func (f *fixture) loseCluster() {
	f.locked(func() { f.members[0].isCutOff, f.members[1].isCutOff = true, true })
}

// seal writes revisions, and waits until their interval has ended.
func (f *fixture) seal(n int) {
	f.write(n)
	time.Sleep(2 * time.Second)
}

func (f *fixture) queued() []string {
	files, err := filepath.Glob(filepath.Join(string(f.queueDir()), archive.ChangesPrefix, "*", "*"))
	f.must(err)
	return files
}

// reach returns the revision that a restore from one store would reach.
func (f *fixture) reach(store string) int64 {
	backups, err := f.direct.Snapshots(f.t.Context())
	lines, lineErr := f.direct.Lines(f.t.Context())
	f.must(errors.Join(err, lineErr))
	backups = slices.DeleteFunc(backups, func(b catalog.Snapshot) bool { return !slices.Contains(b.Stores, store) })
	return f.direct.Changes().In(store).List(f.t.Context(), lines, 0).Reach(backups[len(backups)-1]).Revision
}

// expectRestorable checks that each store alone restores at least a revision, with the rows of the cluster.
func (f *fixture) expectRestorable(revision int64) {
	f.t.Helper()
	reach := f.reach("main")
	if other := f.reach("offsite"); reach < revision || other != reach {
		f.t.Fatalf("a restore reaches revision %d from main and %d from offsite, want %d", reach, other, revision)
	}
	f.locked(func() { f.history = f.history[:reach+1] })
	f.expectIn("main")
	f.expectIn("offsite")
}

// missBase begins a new stream while the second store is away, and brings the store back.
func (f *fixture) missBase() {
	f.restart(func() { f.stores[1].isAway.Store(true); f.note = "new" })
	time.Sleep(5 * time.Second)
	f.seal(2)
	f.stores[1].isAway.Store(false)
}

func TestOutages(t *testing.T) {
	runCases(t, map[string]func(*fixture){
		"the only copy outlasts a restart": func(f *fixture) {
			f.setAway(true)
			f.seal(3)
			f.loseCluster()
			f.restart(func() { f.setAway(false) })
			time.Sleep(5 * time.Second)
			if f.expectRestorable(9); len(f.queued()) > 0 {
				f.t.Errorf("the queue still has %q", f.queued())
			}
		},
		"etcd can send while the session waits": func(f *fixture) {
			f.locked(func() { f.leaseDelay = time.Minute; f.commit(put("leased", 60)) })
			for i := range 6 { // more than gRPC buffers
				time.Sleep(110 * time.Millisecond)
				large := put(fmt.Sprint("large", i), 0)
				large.Kv.Value = make([]byte, 150<<10)
				f.locked(func() { f.commit(large) })
			}
			time.Sleep(110 * time.Millisecond)
			f.loseCluster()
			time.Sleep(10 * time.Second)
			f.expectRestorable(13)
		},
		"the service learns of the watch, and that a store is back": func(f *fixture) {
			f.stores[1].isAway.Store(true)
			f.seal(1)
			f.stores[1].isAway.Store(false)
			if f.expect(1); f.tries.Load() != 1 || f.returns.Load() != 1 {
				f.t.Errorf("%d watches and %d returns are signalled, want one of each", f.tries.Load(), f.returns.Load())
			}
		},
		"the last upload asks a store that has just failed": func(f *fixture) {
			spared, err := repository.New(repository.Options{Cluster: "dcs", Stores: []repository.Named{
				{Name: "main", Store: storage.Spare(f.stores[0], time.Minute, nil)},
				{Name: "offsite", Store: f.stores[1]},
			}})
			f.must(err)
			f.restart(func() { f.limited = spared; f.setAway(true) })
			f.seal(3)
			if !f.queueDir().HasChanges(f.t.Context()) {
				f.t.Error("no changes wait in the queue")
			}
			f.setAway(false)
			f.stop()
			if f.expectRestorable(9); f.queueDir().HasChanges(f.t.Context()) {
				f.t.Error("changes still wait in the queue")
			}
		},
		"a stream continues while the stores are away": func(f *fixture) {
			f.restart(func() { f.setAway(true) })
			f.seal(3)
			f.loseCluster()
			f.setAway(false)
			time.Sleep(5 * time.Second)
			f.expectRestorable(9)
		},
		"a stream continues after a compaction at its last revision": func(f *fixture) {
			f.restart(func() { f.setAway(true); f.compacted = f.revision() })
			f.seal(3)
			f.loseCluster()
			f.setAway(false)
			time.Sleep(5 * time.Second)
			f.expectRestorable(9)
		},
		"a stream ends if a compaction has removed its last revision": func(f *fixture) {
			f.locked(func() { f.commit(deletion("a")) })
			f.expect(1)
			f.restart(func() { f.compacted = f.revision() })
			f.expect(2)
		},
		"a stream ends at a compacted revision of another history": func(f *fixture) {
			f.restart(func() {
				f.history = f.history[:6:6]
				f.commit(put("other", 0))
				f.compacted = f.revision()
			})
			time.Sleep(5 * time.Second)
			f.seal(1)
			if n := len(f.streams("main")); n != 2 {
				f.t.Errorf("%d streams, want 2", n)
			}
		},
		"a cluster that went back is noticed while the stores are away": func(f *fixture) {
			f.restart(func() { f.setAway(true); f.history = f.history[:6:6] })
			time.Sleep(5 * time.Second)
			if f.stop(); f.falls != 1 {
				f.t.Errorf("%d reports", f.falls)
			}
		},
		"a store gets the base that it has missed, also without the cluster": func(f *fixture) {
			f.allowReading()
			f.missBase()
			f.kill()
			f.loseCluster()
			f.start()
			time.Sleep(5 * time.Second)
			f.expectRestorable(8)
		},
		"a store that cannot get its base stays behind, and causes no backups": func(f *fixture) {
			f.missBase()
			time.Sleep(5 * time.Minute)
			f.stop()
			if s := f.lastStatus().Stores[1]; !s.Stored.IsZero() || s.Obstacle == nil || len(f.backups) != 2 {
				f.t.Errorf("%+v, with backups at %v", s, f.backups)
			}
		},
		"a lost object is copied from the other store": func(f *fixture) {
			f.allowReading()
			f.loseObject()
			time.Sleep(repairTime)
			f.expect(1)
		},
		"a damaged file in the queue is not stored": func(f *fixture) {
			f.setAway(true)
			f.seal(1)
			f.seal(1)
			f.restart(func() { f.must(os.Truncate(f.queued()[0], 100)); f.setAway(false) })
			f.expect(2)
		},
		"a replica that no longer leads delivers its queue": func(f *fixture) {
			f.setAway(true)
			f.seal(3)
			if f.must(Deliver(f.t.Context(), f.direct, f.queueDir(), f.log())); f.reach("main") != 6 {
				f.t.Error("a queue that is in use was sent")
			}
			f.kill()
			f.must(Deliver(f.t.Context(), f.direct, f.queueDir(), f.log()))
			f.expectRestorable(9)
		},
		"a restored cluster gets its base when it is proven": func(f *fixture) {
			run := catalog.NewID(catalog.KindRun)
			f.must(f.direct.CreateHold(f.t.Context(), catalog.Hold{Run: run, Started: time.Now()}))
			f.allowReading()
			f.locked(func() { f.id++; f.commitMany(1) })
			time.Sleep(time.Minute)
			if f.lastStatus().obstacle() == nil {
				f.t.Error("a cluster that is not proven was backed up")
			}
			f.must(f.direct.OpenLine(f.t.Context(), catalog.Line{Format: catalog.Format, Run: run,
				Line: catalog.NewID(catalog.KindLine), ClusterID: "000000000000000b", Source: catalog.LineRestore,
				Time: catalog.OpenTime(nil, time.Now())}))
			f.expect(2)
		},
	})
}

// Each run draws restarts, kills, outages and a full spool, before and after the loss of the cluster. What was sealed
// while the disk or a store could take it must be restorable from each store in the end.
func TestSeededOutages(t *testing.T) {
	need.Tier(t, need.CI)
	cases := map[string]func(*fixture){}
	for seed := range uint64(200) {
		cases[fmt.Sprintf("%03d", seed)] = func(f *fixture) {
			random := rand.New(rand.NewPCG(seed, 0))
			f.allowReading()
			written, kept := int64(6), int64(6)
			for range 3 + random.IntN(6) {
				f.drawFault(random)
				n := 1 + random.IntN(3)
				f.seal(n)
				written += int64(n)
				if !f.isSpoolFull.Load() || !f.stores[0].isAway.Load() || !f.stores[1].isAway.Load() {
					kept = written
				}
			}
			f.loseCluster()
			for range random.IntN(3) {
				f.drawFault(random)
				time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond)
			}
			f.setAway(false)
			for range repairTime/time.Second + 5 {
				time.Sleep(time.Second)
				if reach := f.reach("main"); len(f.queued()) == 0 && reach >= kept && reach == f.reach("offsite") {
					break
				}
			}
			f.stop()
			f.expectRestorable(kept)
		}
	}
	runCases(t, cases)
}

func (f *fixture) drawFault(random *rand.Rand) {
	toggle := func(what string, fault *atomic.Bool) { f.t.Log(what, !fault.Swap(!fault.Load())) }
	switch random.IntN(6) {
	case 0:
		f.t.Log("restart")
		f.restart(func() {})
	case 1:
		f.t.Log("kill")
		f.kill()
		f.start()
	case 2:
		toggle("main is away:", &f.stores[0].isAway)
	case 3:
		toggle("offsite is away:", &f.stores[1].isAway)
	case 4:
		f.t.Log("both stores are away")
		f.setAway(true)
	case 5:
		toggle("the spool is full:", &f.isSpoolFull)
	}
}

// A full queue gives up only what a store has, and keeps the oldest segments, which continue a backup.
func TestQueueBounds(t *testing.T) {
	for bound, isSpoolFull := range map[int64]bool{maxQueued: false, maxInMemory: true} {
		f, ctx := newFixture(t), t.Context()
		f.isSpoolFull.Store(isSpoolFull)
		q, stream, revision := f.newQueue(), f.direct.Changes().NewStream("000000000000000a", time.Now()), int64(1)
		add := func() error {
			revision++
			q.add(stream, archive.Label{First: revision, Last: revision}, []byte("x"))
			q.flush(ctx)
			q.segments[len(q.segments)-1].size = bound / 4
			return q.makeRoom(ctx)
		}
		expect := func(want string) {
			t.Helper()
			var got []string
			for _, seg := range q.segments {
				got = append(got, fmt.Sprint(seg.Last))
			}
			if strings.Join(got, " ") != want || !isSpoolFull && len(f.queued()) != len(got) {
				t.Errorf("the queue has %v in %d files, want %s", got, len(f.queued()), want)
			}
		}
		for range 8 {
			f.must(add())
			q.noteTaken(ctx, "main", q.waitingFor("main"))
		}
		expect("2 3 4 9")
		f.must(errors.Join(add(), add(), add(), add()))
		if err := add(); !errors.Is(err, errQueueFull) {
			t.Errorf("a full queue reports %v", err)
		}
		expect("10 11 12 13 14")
	}
}
