package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// startEtcdctl starts etcdctl as a client of the site.
func (s *site) startEtcdctl(args ...string) *command.Command {
	s.t.Helper()
	program := []string{etcdtest.Binary(s.t, "etcdctl", etcdtest.Latest), "--endpoints", s.endpoints[0]}
	return command.Start(s.t, command.Options{Dir: s.dir}, append(program, args...)...)
}

func (s *site) keysBelow(prefix string) []*mvccpb.KeyValue {
	s.t.Helper()
	found, err := s.Client(s.t).Get(s.t.Context(), prefix, clientv3.WithPrefix())
	if err != nil {
		s.t.Fatal(err)
	}
	return found.Kvs
}

// A holder that is cut off relies on its lock, so no one else may get it.
func TestRestoreKeepsLocks(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	holder := s.startEtcdctl("lock", "--ttl", "900", "job")
	holder.WaitStdout(t, "job/")
	held := s.keysBelow("job/")[0]
	s.run("-c", "new.yaml", "init", "--endpoints", s.endpoints[0], "--store", "other", "--encrypt", "--spool-dir", "spool",
		"--allow-tmpfs-spool").Exits(t, command.ExitOK, "found the lock job/")
	if written := read(t, filepath.Join(s.dir, "new.yaml")); !strings.Contains(string(written), "leased: {prefix: job/}") {
		t.Errorf("init has proposed no agent:\n%s", written)
	}
	s.backup()
	holder.Kill(t)
	s.lose()
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, "1 lock taken for up to 900 s", "job/")
	s.restore()
	kept := s.keysBelow("job/")
	if len(kept) != 1 || kept[0].CreateRevision != held.CreateRevision {
		t.Fatalf("the lock was %v, and is %v", held, kept)
	}
	for lease, want := range map[int64]int64{held.Lease: 0, kept[0].Lease: 900} {
		got, err := s.Client(t).TimeToLive(t.Context(), clientv3.LeaseID(lease))
		if err != nil || got.GrantedTTL != want {
			t.Errorf("lease %x is %+v, want a TTL of %d: %v", lease, got, want, err)
		}
	}
	s.lose()
	s.restore()
	if again := s.keysBelow("job/"); len(again) != 1 {
		t.Errorf("a second restore has left %v", again)
	}
	s.lose()
	s.restore("--drop-leased", "job/")
	if left := s.keysBelow("job/"); len(left) > 0 {
		t.Errorf("--drop-leased has left %v", left)
	}
}

// A lock that is taken after the backup of a live drill has one holder afterwards, also if that holder is cut off.
func TestLiveDrillKeepsLocks(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    live_drills: allowed"})
	s.fill(5, 10)
	drill, point := s.haltAfter("rehearse", "drill", "dcs", "--live", "--confirm", "dcs")
	holder := s.startEtcdctl("lock", "--ttl", "900", "job")
	holder.WaitStdout(t, "job/")
	holder.Kill(t)
	held := s.keysBelow("job/")[0]
	point.Release()
	drill.Wait(t).Exits(t, command.ExitOK)
	session, err := concurrency.NewSession(s.Client(t), concurrency.WithContext(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	if err := concurrency.NewMutex(session, "job").TryLock(t.Context()); !errors.Is(err, concurrency.ErrLocked) {
		t.Errorf("a second client that tries the lock gets %v", err)
	}
	kept := s.keysBelow("job/")
	if len(kept) != 1 || kept[0].CreateRevision != held.CreateRevision || kept[0].Lease == held.Lease {
		t.Fatalf("the lock was %v, and is %v", held, kept)
	}
	if got, err := s.Client(t).TimeToLive(t.Context(), clientv3.LeaseID(kept[0].Lease)); err != nil || got.TTL < 600 {
		t.Errorf("its lease is %+v: %v", got, err)
	}
}

// The proof waits for the next holder, although the agent's deadline is shorter than the TTL.
func TestProofWaitsForTheNextHolder(t *testing.T) {
	t.Parallel()
	const ttl = 20 * time.Second
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1},
		cluster: "    agents: [{leased: {prefix: job/, count: 1, deadline: 10s}}]"})
	holder := s.startEtcdctl("lock", "--ttl", fmt.Sprint(ttl.Seconds()), "job")
	holder.WaitStdout(t, "job/")
	s.backup()
	holder.Kill(t)
	client := s.Client(t)
	s.lose()
	lost := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	locked := make(chan time.Time, 1)
	go func() {
		for ctx.Err() == nil {
			session, err := concurrency.NewSession(client, concurrency.WithTTL(9), concurrency.WithContext(ctx))
			if err == nil && concurrency.NewMutex(session, "job").Lock(ctx) == nil {
				break
			}
		}
		locked <- time.Now()
	}()
	s.restore()
	if keys := s.keysBelow("job/"); len(keys) != 1 {
		t.Errorf("the restore has ended before the lock was free: %v", keys)
	}
	if after := (<-locked).Sub(lost); after < ttl || ctx.Err() != nil {
		t.Errorf("the second client got the lock after %s", after)
	}
}

// The address of the application is a file here, which only the restart creates.
func TestApplicationCommands(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	log, address := s.file("log", ""), filepath.Join(s.dir, "address")
	probe := fmt.Sprintf("    agents: [{command: {name: insert, run: 'echo probe >>%s; cat %s'}}]\n", log, address)
	s.cluster = probe + fmt.Sprintf("    after_restore: {run: 'echo restart >>%s; touch %s'}", log, address)
	s.configure()
	s.fill(5, 10)
	s.backup()
	s.run("check", "dcs").Exits(t, command.ExitOK)
	s.run("drill", "dcs").Exits(t, command.ExitOK)
	s.lose()
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, "after_restore", "command insert")
	if ran := read(t, log); len(ran) > 0 {
		t.Fatalf("commands ran without a restore: %q", ran)
	}
	restored := s.run("restore", "dcs", "--yes", "-v").
		Exits(t, command.ExitOK, "ended all watches", "command insert: succeeded")
	if strings.Contains(restored.Stdout+restored.Stderr, agents.HookHint) {
		t.Error("the restore advises a setting that it has")
	}
	if ran := string(read(t, log)); ran != "restart\nprobe\n" {
		t.Errorf("the restore ran %q", ran)
	}

	if err := os.Remove(address); err != nil {
		t.Fatal(err)
	}
	s.cluster = probe
	s.configure()
	s.lose()
	s.run("restore", "dcs", "--yes", "--agent-deadline", "3s").Exits(t, command.ExitAgents, "command insert: FAILED",
		address, "may need a restart")
}
