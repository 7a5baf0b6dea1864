package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// offered returns the arguments of the commands that a run has printed in lines of their own.
func offered(t *testing.T, r command.Result) (commands [][]string) {
	t.Helper()
	for _, offer := range command.Offers(r.Stderr) {
		commands = append(commands, offer.Args)
	}
	if len(commands) == 0 {
		t.Fatalf("no command is offered:\n%s", r)
	}
	return commands
}

func mustNameNoDeletion(t *testing.T, r command.Result) {
	t.Helper()
	if strings.Contains(r.Stdout+r.Stderr, "keys were deleted") {
		t.Errorf("no mass deletion is open:\n%s", r)
	}
}

// Keys come and go between two backups, one by one, and nothing is captured. A later backup is compacted.
func TestDeletionInBackups(t *testing.T) {
	need.Tier(t, need.CI)
	s := newSingleSite(t)
	client := s.Client(t)
	s.put(1, 30)
	s.backup()
	s.putEach("/secret/", 30)
	var last int64
	for i := range 30 {
		if last = etcdtest.Delete(t, client, fmt.Sprintf("/secret/%03d", i)); i == 4 {
			s.backup()
		}
	}
	s.backup()
	etcdtest.Compact(t, client, last)
	s.backup()
	manifests, _ := filepath.Glob(s.storeDir() + "/dcs/snapshots/*/*/manifest.json")
	hasName := func(path string) bool { return strings.Contains(string(read(t, path)), "/secret/") }
	if len(manifests) != 4 || slices.ContainsFunc(manifests, hasName) {
		t.Errorf("a manifest is missing, or has the name of a key: %v", manifests)
	}

	const found = `30 of 60 keys were deleted below "/secret/" after revision 61`
	s.run("export", "dcs", "--prepared", "-f", "late.db").Exits(t, command.ExitOK, found, "@61", "deletion@91")
	mustNameNoDeletion(t, s.run("export", "dcs", "--prepared", "--at", "61", "-f", "good.db").Exits(t, command.ExitOK))
	putBack := []string{"restore-keys", "dcs", "--all-keys", "--dry-run"}
	s.run(putBack...).Exits(t, command.ExitOK, "would write 30 keys")

	s.run("runs", "acknowledge", "dcs", "deletion@910").Exits(t, command.ExitUsage, "only at revision 91")
	s.run("runs", "acknowledge", "dcs", "deletion@91").Exits(t, command.ExitOK, "acknowledged the mass deletions")
	s.run(putBack...).Exits(t, command.ExitOK, "nothing to write")
}

// The backup has an old value of one deleted key. The end of a lease with many keys is no deletion.
func TestRestoreKeysIgnoresLeasedDeletions(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	s, _, _ := newCapturedSite(t, 1)
	client := s.Client(t)
	lease := etcdtest.Lease(t, client, time.Hour)
	for i := range 40 {
		etcdtest.Put(t, client, fmt.Sprint("/locks/", i), "", clientv3.WithLease(lease))
	}
	s.backup()
	etcdtest.Put(t, client, "/app/01", "precious")
	etcdtest.Delete(t, client, "/app/01")
	revoked, err := client.Revoke(t.Context(), lease)
	if err != nil {
		t.Fatal(err)
	}
	s.objectWith(revoked.Header.Revision)
	s.run("restore-keys", "dcs", "--all-keys", "--yes").Exits(t, command.ExitOK)
	s.expectValue("/app/01", "precious")
}

// Half of the keys are in no backup when all are deleted. The first command that the refusal offers restores them.
func TestFirstOfferIsBeforeTheDeletion(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	for _, place := range []string{"captured", "captured before a compacted backup", "in a backup", "on the disk"} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    capture: 1s"})
			s.put(1, 50)
			serve, isCaptured := s.serveUntilBase(), strings.HasPrefix(place, "captured")
			if !isCaptured {
				serve.Kill(t)
			}
			s.put(51, 100)
			want, client := s.rows(), s.Client(t)
			if last := etcdtest.Delete(t, client, "/app/", clientv3.WithPrefix()); isCaptured {
				s.objectWith(last)
				serve.Kill(t)
				etcdtest.Compact(t, client, last)
			}
			if strings.HasSuffix(place, "backup") {
				s.backup()
			}
			if s.Stop(t); place != "on the disk" {
				s.lose()
			}
			r := s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "100 of 100 keys were deleted")
			s.run(offered(t, r)[0]...).Exits(t, command.ExitOK)
			etcdtest.MustEqual(t, want, s.rows())
			mustNameNoDeletion(t, s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused))
		})
	}
}

// While etcd serves, the first command brings the deleted keys back, and keeps what was written since.
func TestFirstOfferUndoesTheDeletion(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	s, _, _ := newCapturedSite(t, 1)
	s.put(11, 60)
	s.putEach("/jobs/", 40)
	etcdtest.Delete(t, s.Client(t), "/jobs/", clientv3.WithPrefix())
	s.objectWith(s.put(61, 61))

	const found = `40 of 100 keys were deleted below "/jobs/"`
	s.run("restore", "dcs", "--replace-healthy", "dcs", "--plan").Exits(t, command.ExitOK, found, "restore-keys",
		"would change nothing", "runs acknowledge dcs deletion@102")
	r := s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, found, "no key would change")
	s.run(append(offered(t, r)[0], "--yes")...).Exits(t, command.ExitOK)
	if got := len(s.rows()); got != 101 {
		t.Fatalf("the cluster has %d keys, want 101", got)
	}
	s.objectWith(s.put(62, 62))
	mustNameNoDeletion(t, s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused))
}

// Only the running cluster shows the deletion. Its next backup records it.
func TestDeletionInTheRunningCluster(t *testing.T) {
	need.Tier(t, need.CI)
	s := newSingleSite(t)
	s.put(1, 60)
	s.backup()
	s.putEach("/jobs/", 40)
	etcdtest.Delete(t, s.Client(t), "/jobs/", clientv3.WithPrefix())
	r := s.run("restore", "dcs", "--plan").Exits(t, command.ExitRefused, "40 of 100 keys were deleted")
	s.run(append(offered(t, r)[0], "--dry-run")...).Exits(t, command.ExitOK, "would write 40 keys")
	s.backup()
	s.run("check", "dcs").Exits(t, command.ExitError, "40 of 100 keys were deleted", "acknowledge dcs deletion@102")
	s.run("runs", "acknowledge", "dcs", "deletion@102").Exits(t, command.ExitOK)
	s.healthy()
	s.run("verify", "dcs", "--all").Exits(t, command.ExitOK)
}

// Only the running cluster shows the deletion. A refusal fetches no database, and still notices it.
func TestRefusalNoticesMissingKeys(t *testing.T) {
	t.Parallel()
	s := newOneMemberSite(t)
	s.put(1, 40)
	s.backup()
	etcdtest.Delete(t, s.Client(t), "/app/", clientv3.WithPrefix())
	r := s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "40 keys fewer")
	if first := offered(t, r)[0]; !slices.Contains(first, "repair") {
		t.Errorf("the first command is %q", first)
	}
}
