package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// BenchmarkCapture measures the targets of capture. The store is a directory, and everything in it is encrypted.
func BenchmarkCapture(b *testing.B) {
	s := readSettings(b)
	for _, row := range []struct {
		name    string
		compare func(*testing.B, settings) *comparison
	}{
		{"loss", compareLoss}, {"restore", compareCapturedRestores}, {"apply", compareApplying},
		{"puts", compareThroughput}, {"bytes", compareStoredBytes}, {"memory", compareMemory},
		{"memory-of-deletion", compareDeletions},
	} {
		b.Run(row.name, func(b *testing.B) { row.compare(b, s).report(b) })
	}
}

// items supplies the keys and values of changes.
var items = database{value: 256}

func startMembers(b *testing.B, n int) *etcdtest.Cluster {
	b.Helper()
	return etcdtest.StartCluster(b, etcdtest.Options{Members: n, Dir: workDir(b), QuotaBytes: quota})
}

// compareLoss kills serve and all members just before an interval ends, which is the worst moment. The loss is the age
// of the oldest acknowledged write that the restored cluster lacks.
func compareLoss(b *testing.B, s settings) *comparison {
	c := &comparison{what: "writes that are lost with all disks and serve, at 1,000 a second", unit: "s",
		oursIs: "backup and changes", baseIs: "the backup alone", before: load()}
	var rates series
	worst := 0.0
	for range s.pairs {
		r := restoreSite{backupStore: newBackupStore(b), servers: startMembers(b, 3)}
		r.config = r.configure(b, r.servers, workDir(b))
		client := r.servers.Client(b)
		revision := etcdtest.Put(b, client, "/first", "x")
		serve := r.serve(b, r.servers, interval, "dcs")
		id, begun, stop := r.newestBackup(b), time.Now(), writeSteadily(b, client)
		r.awaitStored(b, serve, revision+1)
		time.Sleep(interval - 100*time.Millisecond)
		serve.Kill(b)
		disaster := time.Now()
		r.servers.Kill(b)
		acknowledged := stop()
		loss := func(at string) (seconds float64) {
			r.restore(b, at).restored(b)
			restored := map[string]bool{}
			for _, row := range etcdtest.Rows(b, r.servers.Client(b)) {
				restored[row.Key] = true
			}
			for key, written := range acknowledged {
				if !restored[key] {
					seconds = max(seconds, disaster.Sub(written).Seconds())
				}
			}
			return seconds
		}
		lost := loss("latest")
		c.ours, c.base, worst = append(c.ours, lost), append(c.base, loss(id)), max(worst, lost)
		rates = append(rates, float64(len(acknowledged))/disaster.Sub(begun).Seconds())
		r.servers.Kill(b)
	}
	c.verdict, c.after = "target 6 s in each run: "+met(worst <= 6), load()
	c.remark("%-26s %s", "acknowledged", rates.text("writes/s"))
	return c
}

// writeSteadily writes a new key each millisecond. stop returns when each key was acknowledged.
func writeSteadily(b *testing.B, client *clientv3.Client) (stop func() map[string]time.Time) {
	ctx, cancel := context.WithCancel(b.Context())
	acknowledged := map[string]time.Time{}
	var mu sync.Mutex
	var writers sync.WaitGroup
	writers.Go(func() {
		for i, due := int64(0), time.Now(); ctx.Err() == nil; i, due = i+1, due.Add(time.Millisecond) {
			time.Sleep(time.Until(due))
			writers.Go(func() {
				put := items.item(i, 1)
				if _, err := client.Do(ctx, put); err == nil {
					mu.Lock()
					defer mu.Unlock()
					acknowledged[string(put.KeyBytes())] = time.Now()
				}
			})
		}
	})
	return func() map[string]time.Time {
		cancel()
		writers.Wait()
		return acknowledged
	}
}

// compareCapturedRestores restores one state in two ways. For a quick set-up, each transaction has 100 changes.
func compareCapturedRestores(b *testing.B, s settings) *comparison {
	const batch = 100
	filled, transactions := newBackupStore(b), s.of(500_000/batch)
	holds, id := database{bytes: s.of(0.75e9), value: 256}.store(b, filled)
	r := newRestoreSite(b, filled, id)
	serve, client := r.serve(b, r.servers, interval, "dcs"), r.servers.Client(b)
	first := r.newestBackup(b)
	inBatches(b, client, transactions*batch, func(i int64) clientv3.Op {
		return items.item(rand.Int64N(holds.Keys/batch)*batch+i%batch, 3) // no key twice in a transaction
	})
	revision := etcdtest.Revision(b, client)
	r.awaitStored(b, serve, revision)
	serve.Kill(b)
	last := r.backup(b, r.servers.Endpoints()[0]).run(b).taken(b).ID
	var withChanges, plain restoreStages
	restore := func(at string, captured int64, stages *restoreStages) func() execution {
		return func() execution {
			e := r.restore(b, at)
			stages.add(e.restored(b))
			if got := e.restored(b).Source; got.Revision != revision || got.Captured != captured {
				b.Fatalf("--at %s restores %+v, want revision %d with %d captured", at, got, revision, captured)
			}
			return e
		}
	}
	c := &comparison{what: "restore, until three members serve", of: holds, oursIs: "backup and changes",
		baseIs: "backup of the final state", unit: "s", target: 1.3}
	c.compareRuns(s.pairs, restore(fmt.Sprintf("%s@%d", first, revision), transactions, &withChanges),
		restore(last, 0, &plain))
	withChanges.remark(c, "")
	plain.remark(c, "baseline: ")
	c.remark("serve captured %d puts of random keys, in transactions of %d", transactions*batch, batch)
	return c
}

// inBatches sends n operations in transactions of 100.
func inBatches(b *testing.B, client *clientv3.Client, n int64, op func(i int64) clientv3.Op) {
	b.Helper()
	group, ctx := errgroup.WithContext(b.Context())
	group.SetLimit(6)
	for first := int64(0); first < n; first += 100 {
		group.Go(func() error {
			var ops []clientv3.Op
			for i := first; i < min(n, first+100); i++ {
				ops = append(ops, op(i))
			}
			_, err := client.Txn(ctx).Then(ops...).Commit()
			return err
		})
	}
	must(b, group.Wait())
}

// compareThroughput counts the puts of 64 writers during one interval. serve shares the processors with etcd.
func compareThroughput(b *testing.B, s settings) *comparison {
	measure := func(capture time.Duration) float64 {
		servers, to := startMembers(b, 3), newBackupStore(b)
		defer servers.Kill(b)
		client, value := servers.Client(b), etcdtest.FillOptions{}
		etcdtest.Put(b, client, "/first", "x")
		serve := to.serve(b, servers, capture, "dcs")
		settle(b)
		var count atomic.Int64
		var writers errgroup.Group
		begun := time.Now()
		for range 64 {
			writers.Go(func() (err error) {
				for err == nil && time.Since(begun) < interval {
					i := int(count.Add(1))
					err = put(b.Context(), client, i, value.Value(i))
				}
				return err
			})
		}
		must(b, writers.Wait())
		rate := float64(count.Load()) / time.Since(begun).Seconds()
		if capture > 0 {
			to.awaitStored(b, serve, etcdtest.Revision(b, client))
		}
		serve.Kill(b)
		return rate
	}
	c := &comparison{what: "puts of 256 B by 64 writers, on three members", oursIs: "serve with capture",
		baseIs: "serve without", unit: "puts/s"}
	c.compare(s.pairs, func() float64 { return measure(interval) }, func() float64 { return measure(0) })
	c.verdict = "target at least 0.90: " + met(c.ratio() >= 0.9)
	return c
}

// beginStreams lets a serve of its own take the first backups, so that their memory does not count for capture.
func (to backupStore) beginStreams(b *testing.B, servers *etcdtest.Cluster, names ...string) {
	b.Helper()
	client := servers.Client(b)
	etcdtest.Put(b, client, "/first", "x")
	serve := to.serve(b, servers, time.Second, names...)
	to.awaitStored(b, serve, etcdtest.Put(b, client, "/first", "y"))
	serve.Signal(b, syscall.SIGTERM)
	serve.Wait(b).Exits(b, command.ExitOK)
}

// compareMemory compares the peak of serve for five clusters, which are one etcd under five names.
func compareMemory(b *testing.B, s settings) *comparison {
	names := []string{"dcs", "dcs2", "dcs3", "dcs4", "dcs5"}
	measure := func(capture time.Duration) float64 {
		servers, to := startMembers(b, 1), newBackupStore(b)
		defer servers.Kill(b)
		to.beginStreams(b, servers, names...)
		serve := to.serve(b, servers, capture, names...)
		defer serve.Kill(b)
		defer writeSteadily(b, servers.Client(b))()
		return peakDuring(serve, func() { time.Sleep(2*interval + time.Second) })
	}
	c := &comparison{what: "peak memory of serve for five clusters, each with 1,000 writes a second",
		oursIs: "with capture", baseIs: "without", unit: "MiB"}
	c.compare((s.pairs+2)/3, func() float64 { return measure(interval) }, func() float64 { return measure(0) })
	more := (c.ours.median() - c.base.median()) / float64(len(names))
	c.verdict = fmt.Sprintf("%.1f MiB more for each cluster; target 10 MiB: %s", more, met(more <= 10))
	return c
}

// compareDeletions shows the memory of serve for a revision that is nearly as large as capture accepts.
func compareDeletions(b *testing.B, s settings) *comparison {
	measure := func(keys int64) float64 {
		servers, to := startMembers(b, 1), newBackupStore(b)
		defer servers.Kill(b)
		client := servers.Client(b)
		inBatches(b, client, keys, func(i int64) clientv3.Op { return clientv3.OpPut(fmt.Sprint("/items/", i), "x") })
		to.beginStreams(b, servers, "dcs")
		serve := to.serve(b, servers, interval, "dcs")
		defer serve.Kill(b)
		return peakDuring(serve, func() {
			before := etcdtest.Revision(b, client)
			if _, err := client.Delete(b.Context(), "/items/", clientv3.WithPrefix()); err != nil {
				b.Log(err) // etcd answers with a timeout after 7 s, and completes the deletion
			}
			to.awaitStored(b, serve, before+1)
		})
	}
	many, few := s.of(1e6), s.of(1e5)
	c := &comparison{what: "peak memory of serve while it captures one deletion", unit: "MiB",
		oursIs: fmt.Sprintf("of %d keys", many), baseIs: fmt.Sprintf("of %d keys", few)}
	c.compare((s.pairs+2)/3, func() float64 { return measure(many) }, func() float64 { return measure(few) })
	c.verdict = "beyond 32 MiB in one revision, capture takes a backup instead"
	return c
}
