package e2e

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/repair/defrag"
)

// exhaustQuota writes to so many keys in turn until the cluster has raised NOSPACE.
func (s *site) exhaustQuota(keys int) {
	client := s.Client(s.t)
	for i := range 10_000 {
		_, err := client.Put(s.t.Context(), fmt.Sprint("/app/events/", i%keys), strings.Repeat("x", 16_000))
		if errors.Is(err, rpctypes.ErrNoSpace) {
			return
		} else if err != nil {
			s.t.Fatal(err)
		}
	}
	s.t.Fatal("the quota was not reached")
}

func TestDefragEndsNoSpace(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{QuotaBytes: 4 << 20}})
	s.fill(50, 200)
	s.backup()
	stored := len(s.snapshots())
	old := etcdtest.Put(t, s.Client(t), "/app/events/0", "the first value")
	s.exhaustQuota(1)
	want, leader := s.rows(), s.Leader(t)
	s.run("defrag", "dcs", "--compact", "--plan").Exits(t, command.ExitOK, "NOSPACE")
	if len(s.snapshots()) > stored {
		t.Error("the plan has taken a backup")
	}
	var report defrag.Report
	s.run("defrag", "dcs", "--compact", "-o", "json").Exits(t, command.ExitOK).Decode(t, &report)
	if !report.Disarmed || len(report.Warnings) > 0 || s.Leader(t) == leader {
		t.Errorf("the leader was %s, and is %s after %+v", leader.Name, s.Leader(t).Name, report)
	}
	for _, m := range s.Members {
		if size := m.Status(t).DbSize; size > 1<<20 {
			t.Errorf("%s still has %d bytes", m.Name, size)
		}
	}
	etcdtest.MustEqual(t, want, s.rows())
	etcdtest.Put(t, s.Client(t), "/data/new", "written")
	s.run("get", "dcs", "/app/events/0", "--at", fmt.Sprint(old)).Exits(t, command.ExitOK, "the first value")

	leader.Stop(t)
	s.run("defrag", "dcs").Exits(t, command.ExitUsage, "clients pause", "--yes")
	s.run("defrag", "dcs", "--yes").Exits(t, command.ExitPartly, "not defragmented: "+leader.Name)
}

func TestDefragKeepsWhatIsNeeded(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1, QuotaBytes: 4 << 20}})
	s.exhaustQuota(10_000)
	s.backup()
	compact := []string{"defrag", "dcs", "--compact", "--yes"}
	s.Stop(t)
	s.Members[0].Args = append(s.Members[0].Args, "--quota-backend-bytes=2000000")
	s.Start(t)
	s.WaitHealthy(t)
	s.run(compact...).Exits(t, command.ExitRefused, "/app/events/", "--quota-backend-bytes")

	before := etcdtest.Delete(t, s.Client(t), "/app/", clientv3.WithPrefix()) - 1
	id := fmt.Sprint("deletion@", before+1)
	s.run(compact...).Exits(t, command.ExitRefused, "runs acknowledge dcs "+id)
	if _, err := s.Client(t).Get(t.Context(), "/app/events/0", clientv3.WithRev(before)); err != nil {
		t.Errorf("the state before the deletion: %v", err)
	}
	s.run("runs", "acknowledge", "dcs", id).Exits(t, command.ExitOK)
	s.run(compact...).Exits(t, command.ExitOK, "alarm has ended")

	if err := errors.Join(os.RemoveAll(s.storeDir()), os.WriteFile(s.storeDir(), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	s.run(compact...).Exits(t, command.ExitError)
	if _, err := s.Client(t).Get(t.Context(), "key", clientv3.WithRev(before+1)); err != nil {
		t.Errorf("without a backup: %v", err)
	}
}

func TestDefragOnSchedule(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.replace("schedules: {}", "schedules: {defrag: '@every 1s', jitter: 0s}")
	serve := s.start("serve", "--listen", "127.0.0.1:0")
	serve.WaitStderr(t, "would free too little")
	client := s.Client(t)
	for range 40 {
		etcdtest.Put(t, client, "/large", strings.Repeat("x", 1<<20))
	}
	etcdtest.Compact(t, client, etcdtest.Put(t, client, "/large", ""))
	until(t, "all databases have shrunk", func() bool {
		etcdtest.Put(t, client, "/small", "") // etcd counts its free pages when it writes
		return max(s.Members[0].Status(t).DbSize, s.Members[1].Status(t).DbSize, s.Members[2].Status(t).DbSize) < 8<<20
	})
}

// The history must not go to the mount point of a missing disk.
func TestCompactionNeedsAUsedStore(t *testing.T) {
	s := newSingleSite(t)
	before := etcdtest.Put(t, s.Client(t), "/app/a", "value")
	s.backup()
	etcdtest.Delete(t, s.Client(t), "/app/a")
	if err := errors.Join(os.Rename(s.storeDir(), s.storeDir()+".disk"), os.Mkdir(s.storeDir(), 0o700)); err != nil {
		t.Fatal(err)
	}

	s.run("defrag", "dcs", "--compact", "--yes").Exits(t, command.ExitRefused, "--accept-risk")
	if _, err := s.Client(t).Get(t.Context(), "/app/a", clientv3.WithRev(before)); err != nil || len(s.snapshots()) > 0 {
		t.Errorf("after the refusal, the store has %q, and the history: %v", s.snapshots(), err)
	}

	s.run("defrag", "dcs", "--compact", "--yes", "--accept-risk").Exits(t, command.ExitOK)
}
