package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// mustKeepLeased fails the test unless the leased keys are those of before, each under a new lease that has lost at
// most lost of its TTL. ttls are the old leases.
func (s *site) mustKeepLeased(before []etcdtest.Row, ttls map[clientv3.LeaseID]int64, lost time.Duration) {
	s.t.Helper()
	isUnleased := func(r etcdtest.Row) bool { return r.Lease == 0 }
	want := slices.DeleteFunc(slices.Clone(before), isUnleased)
	got := slices.DeleteFunc(etcdtest.WithoutPrefix(etcdtest.Rows(s.t, s.Client(s.t)), "requorum/probe/"), isUnleased)
	if len(got) != len(want) {
		s.t.Fatalf("the leased keys are %v, and were %v", got, want)
	}
	leases := etcdtest.Leases(s.t, s.Client(s.t))
	for i, was := range want {
		is, old := got[i], clientv3.LeaseID(was.Lease)
		ttl := leases[clientv3.LeaseID(is.Lease)]
		if is.Key != was.Key || is.Value != was.Value || is.CreateRevision != was.CreateRevision || leases[old] != 0 ||
			ttl > ttls[old] || ttl < ttls[old]-int64(lost.Seconds()) {
			s.t.Errorf("%v with a TTL of %d s has become %v with %d s", was, ttls[old], is, ttl)
		}
	}
}

// Data with a TTL and a lock with a fixed name stay, without a question. The printed command frees the long ones.
func TestRestoreKeepsLeasedKeys(t *testing.T) {
	restores := map[string]func(*site) command.Result{
		"hosts": func(s *site) command.Result { return s.run("restore", "dcs", "--yes").Exits(s.t, command.ExitOK) },
		"data dir": func(s *site) command.Result {
			s.unconfigureMembers()
			defer s.Start(s.t)
			return s.run("restore", "--data-dir", s.Members[0].DataDir).Exits(s.t, command.ExitOK)
		},
		"export": func(s *site) command.Result {
			m, file := s.Members[0], filepath.Join(s.dir, "db")
			r := s.run("export", "--prepared", "-f", file).Exits(s.t, command.ExitOK)
			tool(s.t, etcdutl(s.t), "snapshot", "restore", file, "--name", m.Name, "--data-dir", m.DataDir,
				"--initial-cluster", s.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL)
			s.Start(s.t)
			return r
		},
	}
	t.Parallel()
	for name, restore := range restores {
		t.Run(name, func(t *testing.T) {
			s := newSingleSite(t)
			client, begun := s.Client(t), time.Now()
			s.put(1, 2)
			etcdtest.Lease(t, client, 50*time.Minute, "/tokens/1", "/tokens/2", "/tokens/3", "/tokens/4", "/tokens/5")
			etcdtest.Lease(t, client, 24*time.Hour, "/sessions/a")
			etcdtest.Lease(t, client, 10*time.Minute, "/lock")
			before, ttls := etcdtest.Rows(t, client), etcdtest.Leases(t, client)
			if warnings := s.backup().Warnings; len(warnings) > 0 {
				t.Errorf("the backup warns: %q", warnings)
			}
			s.lose()
			r := restore(s)
			s.mustKeepLeased(before, ttls, time.Since(begun)+time.Second)

			r.Exits(t, command.ExitOK, "/sessions/a", "/tokens/")
			free := regexp.MustCompile("`(etcdctl lease list [^`]*)`").FindStringSubmatch(r.Stdout + r.Stderr)
			if free == nil {
				t.Fatalf("no command frees the keys: %s", r)
			}
			tool(t, "sh", "-c", `ln -s "$0" etcdctl; PATH=$PWD:$PATH; export ETCDCTL_ENDPOINTS=$1; `+free[1],
				etcdtest.Binary(t, "etcdctl", etcdtest.Latest), s.endpoints[0])
			if left := etcdtest.WithoutPrefix(etcdtest.Rows(t, s.Client(t)), "/app/"); len(left) != 1 || left[0].Key != "/lock" {
				t.Errorf("after %s, these keys are left: %v", free[1], left)
			}
		})
	}
}

// A key whose TTL has passed may be a lock that was renewed. It stays in the newest state, but not in an earlier one
// or in a drill. Its expiry is no write that a rollback would discard, unlike a client's deletion.
func TestLeasedKeysThatAreOlderThanTheirTTL(t *testing.T) {
	s := newSingleSite(t)
	client := s.Client(t)
	s.put(1, 2)
	etcdtest.Lease(t, client, time.Hour, "/keys/long")
	if _, err := client.KeepAlive(t.Context(), etcdtest.Lease(t, client, 4*time.Second, "/keys/short")); err != nil {
		t.Fatal(err)
	}
	taken := s.backup()
	until(t, "the end of the TTL", func() bool { return time.Since(taken.Time) > 5*time.Second })
	if c := s.drill(command.ExitOK).Content; c.Removed != 1 || c.Written != 1 {
		t.Errorf("the drill has found %+v", c)
	}
	opened := func(r restored) int {
		return len(etcdtest.WithoutPrefix(etcdtest.RowsAt(t, s.Client(t), r.TargetRevision), "/app/"))
	}
	if keys := opened(s.restore("--replace-healthy", "dcs", "--at", taken.ID)); keys != 1 {
		t.Errorf("the earlier state has %d leased keys", keys)
	}
	etcdtest.Delete(t, s.Client(t), "/keys/long")
	s.run("rollback", "dcs", "--yes").Exits(t, command.ExitRefused, "--discard-writes")

	var back restored
	s.run("rollback", "dcs", "--yes", "--discard-writes", "-o", "json").Exits(t, command.ExitOK).Decode(t, &back)
	if keys := opened(back); keys != 2 {
		t.Errorf("the newest state has %d leased keys", keys)
	}
	until(t, "the expiry", func() bool { return len(s.keysBelow("/keys/")) == 1 })
	s.run("rollback", "dcs", back.Run, "--yes").Exits(t, command.ExitOK)
}

// A run that has lost its prepared database decides about leased keys as its plan did: a release has removed them.
func TestResumedRunKeepsItsRuleForLeases(t *testing.T) {
	t.Parallel()
	for commit, want := range map[string]int{"": 2, command.SixthRelease: 1} {
		t.Run("planned by "+commit, func(t *testing.T) {
			s := newSingleSite(t)
			planner := s.in(t)
			if commit != "" {
				planner.program = command.AtCommit(t, commit)
			}
			s.put(1, 2)
			etcdtest.Lease(t, s.Client(t), 50*time.Minute, "/keys/token")
			holder := s.startEtcdctl("lock", "--ttl", "900", "/keys/job")
			holder.WaitStdout(t, "job/")
			holder.Kill(t)
			planner.backup()
			planner.killed("stop", "restore", "dcs", "--yes", "--replace-healthy", "dcs")
			journals, _ := filepath.Glob(s.states()[0] + "/r*.json")
			if isNew := strings.Contains(string(read(t, journals[0])), `"format": 14`); isNew != (commit == "") {
				t.Errorf("the plan has format 14: %t", isNew)
			}
			if err := os.RemoveAll(s.spool); err != nil {
				t.Fatal(err)
			}
			tool(t, "sh", "-c", `rm -r "$0".staged-*`, s.Members[0].DataDir)
			if r := s.restore(); !r.Resumed || len(s.keysBelow("/keys/")) != want {
				t.Errorf("the leased keys are %v, after %+v", s.keysBelow("/keys/"), r)
			}
		})
	}
}
