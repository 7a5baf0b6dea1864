package capture

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/storagetest"
)

// All sleeps in this file advance a simulated clock. The traps that real servers show readily are tested in e2e.

type answers = []*pb.WatchResponse

func withEvents(a *pb.WatchResponse, events ...*mvccpb.Event) *pb.WatchResponse {
	return &pb.WatchResponse{Header: a.Header, Events: events}
}

// disturb returns a case in which the first answer with n new revisions is replaced.
func disturb(n, backups int, replace func(*pb.WatchResponse) answers) func(*fixture) {
	return func(f *fixture) {
		f.locked(func() { f.members[0].once = replace; f.commitMany(n) })
		f.expect(backups)
		f.write(1)
		f.expect(backups)
	}
}

// lag changes the cluster while the watch is silent for some time.
func (f *fixture) lag(d time.Duration, change func()) {
	f.locked(func() { f.members[0].isSilent = true; change() })
	time.Sleep(d)
	f.locked(func() { f.members[0].isSilent = false })
}

// compactAtDeletion adds a revision that an old server sends in part.
func (f *fixture) compactAtDeletion() {
	f.commit(put("a", 0), deletion("b"))
	f.compacted = f.revision()
}

// fragmented returns a case with a small revision and a huge one in 11 fragments, of which the first n arrive.
func fragmented(n int) func(*fixture) {
	return func(f *fixture) {
		var events []*mvccpb.Event
		for i := range 10_000 {
			events = append(events, deletion(fmt.Sprint(i)))
		}
		f.locked(func() {
			f.commitMany(1)
			f.commit(events...)
			f.members[0].once = func(a *pb.WatchResponse) (all answers) {
				for part := range slices.Chunk(a.Events, 1000) {
					all = append(all, &pb.WatchResponse{Header: a.Header, Events: part, Fragment: len(part) == 1000})
				}
				return append(all[:n], nil)
			}
		})
		f.expect(1)
	}
}

// rebuilt returns a case in which the cluster keeps its id, and has n other revisions after revision 4.
func rebuilt(n int) func(*fixture) {
	return func(f *fixture) {
		f.restart(func() {
			f.history = f.history[:5:5]
			for range n {
				f.commit(put("other", 0))
			}
		})
		f.expect(2)
		f.write(3)
		f.expect(2)
		if f.stop(); f.falls != 1 || f.streams("main")[0].End().Last != 6 {
			f.t.Errorf("%d reports that the cluster went back; the old stream is %v", f.falls, f.streams("main")[0])
		}
	}
}

func TestTrapsWhileWatching(t *testing.T) {
	runCases(t, map[string]func(*fixture){
		"catching up stalls writes": func(f *fixture) {
			f.restart(func() { f.commitMany(maxBehind + 1); f.watches = nil })
			f.expect(2)
			if f.stop(); f.watches[0].StartRevision != f.revision() {
				f.t.Errorf("the backlog was requested: %v", f.watches)
			}
		},
		"a running watch falls far behind": func(f *fixture) {
			f.lag(2*time.Second, func() { f.commitMany(maxBehind + 2) })
			f.expect(2)
		},
		"the header is ahead of the events": disturb(2500, 1, func(a *pb.WatchResponse) answers {
			return answers{a, nil}
		}),
		"times are wrong during catch-up": func(f *fixture) {
			f.restart(func() { f.commitMany(2) })
			f.expect(1)
			f.write(1)
			f.expect(1)
			f.lag(3*time.Second, func() { f.commitMany(1) })
			f.expect(1)
			if _, late := f.expectIn("main"); !slices.Equal(late, []int64{7, 8, 10}) {
				f.t.Errorf("the late revisions are %v, want 7, 8 and 10", late)
			}
		},
		"compaction passes a slow watcher": func(f *fixture) {
			f.locked(func() { f.commitMany(3); f.compacted = f.revision() })
			f.expect(2)
			f.write(1)
			f.expect(2)
		},
		"a start at the compacted revision": func(f *fixture) {
			f.restart(f.compactAtDeletion)
			f.expect(2)
		},
		"a rebuilt cluster accepts a future revision": rebuilt(1),
		"a rebuilt cluster has the same revision":     rebuilt(2),
		"a rebuilt cluster is ahead":                  rebuilt(5),
		"another cluster has the address": func(f *fixture) {
			f.locked(func() { f.id++; f.commitMany(1) })
			f.expect(2)
		},
		"fragments split a revision":          fragmented(11),
		"the stream breaks inside a revision": fragmented(5),
		"responses have a limit": func(f *fixture) {
			long := strings.Repeat("k", 100<<10)
			f.locked(func() { f.commit(put(long, 0), put(long+"2", 0), put("m", 0)) })
			f.expect(1)
			f.locked(func() { f.commit(deletion(strings.Repeat("k", 33<<20))) })
			f.expect(2)
			f.write(1)
			f.expect(2)
		},
		"a partitioned member stays silent": func(f *fixture) {
			f.locked(func() { f.members[0].isCutOff = true; f.commitMany(1) })
			f.expect(1)
		},
		"a lagging member sends no progress": func(f *fixture) {
			f.locked(func() { f.members[0].isSilent = true; f.commitMany(1) })
			f.expect(1)
		},
		"learners refuse watches": func(f *fixture) {
			f.restart(func() { f.members[0].isLearner, f.watches = true, nil })
			f.expect(1)
			if f.stop(); len(f.watches) != 1 {
				f.t.Errorf("%d watches, want one on the member with a vote", len(f.watches))
			}
		},
		"previous values and fragments load etcd, and filters hide sub-revisions": func(f *fixture) {
			f.stop()
			if w := f.watches[0]; w.PrevKv || len(w.Filters) > 0 || w.Fragment {
				f.t.Errorf("the watch is %v", w)
			}
		},
		"the TTL of a lease is not available during an election": func(f *fixture) {
			f.locked(func() { f.leasesFail = true; f.commit(put("a", 3600)) })
			f.expect(1)
			f.locked(func() { f.leasesFail = false; f.commit(put("b", 60)) })
			f.expect(1)
			if ttls, _ := f.expectIn("main"); ttls[3600] != 3600 || ttls[60] != 60 {
				f.t.Errorf("the TTLs are %v, want the ids", ttls)
			}
		},
	})
}

func TestServerBugs(t *testing.T) {
	runCases(t, map[string]func(*fixture){
		"a progress notice overtakes events": disturb(3, 1, func(a *pb.WatchResponse) answers {
			return answers{withEvents(a), nil}
		}),
		"the watch goes back in time": disturb(3, 2, func(a *pb.WatchResponse) answers { return answers{a, a} }),
		"a revision is repeated":      disturb(1, 2, func(a *pb.WatchResponse) answers { return answers{a, a} }),
		"a starved stream loses events": disturb(3, 2, func(a *pb.WatchResponse) answers {
			return answers{withEvents(a, a.Events[0], a.Events[2])}
		}),
		"the last events are lost": disturb(3, 1, func(*pb.WatchResponse) answers { return nil }),
		"a deletion is lost when compacting at it": func(f *fixture) {
			f.lag(2*time.Second, f.compactAtDeletion)
			f.expect(2)
		},
		"a new watch returns old events": func(f *fixture) {
			f.restart(func() {
				f.members[0].once = func(a *pb.WatchResponse) answers {
					return answers{withEvents(a, f.history[3]...), a}
				}
			})
			f.expect(2)
		},
	})
}

// loseObject deletes the first object of changes in the second store.
func (f *fixture) loseObject() {
	store := f.stores[1].Store
	f.must(store.Delete(f.t.Context(), storagetest.Keys(f.t, store, "dcs/"+archive.ChangesPrefix, "")[0]))
}

// hanging returns a case in which one store hangs for three minutes.
func hanging(bad int, good string) func(*fixture) {
	return func(f *fixture) {
		f.stores[bad].hangs.Store(true)
		for range 18 {
			f.write(1)
			time.Sleep(10 * time.Second)
			if f.expectIn(good); time.Since(f.lastStatus().Stored) > 3*time.Second {
				f.t.Fatalf("the good store does not count: %v", f.lastStatus())
			}
		}
		if f.lastStatus().obstacle() == nil {
			f.t.Error("the hanging store is not reported")
		}
		f.stores[bad].hangs.Store(false)
		f.expect(1)
	}
}

func TestInterruptions(t *testing.T) {
	runCases(t, map[string]func(*fixture){
		"an idle cluster stores nothing, and is not late": func(f *fixture) {
			before := storagetest.Keys(f.t, f.stores[0], "", "")
			time.Sleep(2 * reviewTime)
			f.expect(1)
			if after := storagetest.Keys(f.t, f.stores[0], "", ""); !slices.Equal(before, after) {
				f.t.Errorf("the store had %q, and has %q", before, after)
			}
		},
		"a restart needs no backup, and no right to read changes": func(f *fixture) {
			f.restart(func() { f.commitMany(3) })
			f.expect(1)
		},
		"a stop stores what was received": func(f *fixture) {
			f.write(1)
			time.Sleep(200 * time.Millisecond)
			f.stop()
			f.expectIn("main")
		},
		"two replicas write two streams": func(f *fixture) {
			stopFirst := f.stop
			f.note = "second"
			f.start()
			f.expect(2)
			f.write(3)
			f.expect(2)
			stopFirst()
			f.write(1)
			f.expect(2)
			if s := f.streams("main"); len(s) != 2 || s[0].End().Last != 9 {
				f.t.Errorf("the streams are %v, want two that overlap", s)
			}
		},
		"after a restore, the changes continue a backup that is under way": func(f *fixture) {
			f.restart(func() { f.id++; f.commitMany(1); f.compacted = f.revision(); f.commitMany(5) })
			f.expect(2)
			f.write(1)
			f.expect(2)
			if got := f.streams("main")[1].Spans(); !slices.Equal(got, []archive.Span{{First: 8, Last: 13}}) {
				f.t.Errorf("the cluster was restored at revision 7, and its stream has %v", got)
			}
		},
		"a person has chosen between two writers": func(f *fixture) {
			line, _, _, err := f.direct.Continue(f.t.Context(),
				catalog.Seen{ClusterID: f.streams("main")[0].ClusterID, Revision: 2, RaftTerm: 2, Time: time.Now()})
			f.must(err)
			line.Sole = true
			f.must(f.direct.OpenLine(f.t.Context(), line))
			time.Sleep(reviewTime)
			f.expect(2)
			f.write(1)
			f.expect(2)
			if s := f.streams("main"); len(s) != 2 {
				f.t.Errorf("the streams are %v, want a new one", s)
			}
		},
		"the first store hangs":  hanging(0, "offsite"),
		"the second store hangs": hanging(1, "main"),
		"a store hangs from the start": func(f *fixture) {
			f.restart(func() { f.stores[0].hangs.Store(true) })
			time.Sleep(listTime)
			f.write(1)
			written := time.Now()
			f.await("the good store", func(s Status) bool { return s.Stored.After(written) })
			f.expectIn("offsite")
		},
		"the spool is full, so the stores are served from memory": func(f *fixture) {
			f.isSpoolFull.Store(true)
			f.write(1)
			f.expect(1)
		},
		"an object is lost": func(f *fixture) {
			f.loseObject()
			time.Sleep(reviewTime)
			f.expect(2)
		},
		"an import does not close a gap": func(f *fixture) {
			f.loseObject()
			f.must(f.backup(catalog.SourceImport))
			time.Sleep(reviewTime)
			f.expect(2)
		},
	})
}
