package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The tests of this file are about a cluster without a usable store, or without a configuration.

// configureVersion gives the configuration the version of etcd, which the commands of a test member do not show.
func (s *site) configureVersion() {
	s.replace("    members:", "    target_version: "+s.Members[0].Status(s.t).Version+"\n    members:")
}

func TestPackedSnapshots(t *testing.T) {
	t.Parallel()
	need.Programs(t, "tar", "gzip")
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.fill(20, 20)
	want := s.rows()
	s.run("export", "dcs", s.backup().ID, "-f", "snapshot.db").Exits(t, command.ExitOK)
	s.typed("tar -czf backup.tar.gz age.key snapshot.db && gzip snapshot.db && gzip <age.key >other.gz", command.ExitOK)
	s.configureVersion()
	s.lose()
	for _, line := range []string{"import dcs ", "restore dcs --plan --from file:"} {
		s.run(strings.Fields(line+"snapshot.db.gz")...).Exits(t, command.ExitOK)
		s.run(strings.Fields(line+"other.gz")...).Exits(t, command.ExitVerify, "other.gz", "not a bbolt database")
	}
	s.run("import", "dcs", "backup.tar.gz").Exits(t, command.ExitOK)
	s.restore("--from", "file:backup.tar.gz")
	etcdtest.MustEqual(t, want, s.rows())
}

func TestPatroniLosesEtcdWhileTheStoreIsAway(t *testing.T) {
	t.Parallel()
	s, _ := siteWithScopes(t, 1, 1, 0)
	s.configureVersion()
	s.Kill(t)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK) // it keeps the old data dir
	s.lose()
	bringBack := s.takeAway(s.storeDir())
	s.run("restore", "dcs", "--empty", "--yes").
		Exits(t, command.ExitRefused, "bring the store back", "--discard-backups")
	r := s.run("repair", "--yes").Exits(t, command.ExitNothing, "bring the store back", "does not write again")
	offers := command.Offers(r.Stderr)
	if len(offers) != 2 {
		t.Fatalf("want the store, and then an empty cluster: %s", r)
	}
	s.run(offers[1].Args...).Exits(t, command.ExitPartly, "patroni /service/db0")
	if s.WaitHealthy(t); s.heldScopes() > 0 {
		t.Error("Patroni is still held")
	}
	bringBack()
	if s.backup(); len(s.list()) != 3 {
		t.Error("the backups of the old cluster must stay")
	}
}

// In namespaces of its own, repair finds neither a configuration nor the servers of other tests.
func TestRepairKeepsTheFileThatWasCompleted(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "unshare", "mount", "ip")
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.fill(20, 20)
	s.run("export", "dcs", s.backup().ID, "-f", "snapshot.db").Exits(t, command.ExitOK)
	s.typed("gzip snapshot.db", command.ExitOK)
	s.Stop(t)
	lib := t.TempDir()
	repair := func(flags ...string) command.Result {
		t.Helper()
		const script = `ip link set lo up && mount --bind "$0" /var/lib && exec "$@"`
		return command.Run(t, command.Options{Dir: t.TempDir()}, append([]string{"unshare", "--net", "--pid", "--fork",
			"--mount-proc", "sh", "-c", script, lib, s.program, "repair", "--plan"}, flags...)...)
	}
	dataDir := "--data-dir=" + s.Members[0].DataDir
	repair(dataDir).Exits(t, command.ExitError, "complete members")
	// The search reads the members of a packed snapshot, and none of them has this data dir.
	repair("--data-dir="+t.TempDir(), "--from=file:"+s.dir+"/snapshot.db.gz").
		Exits(t, command.ExitUsage, "does not list the etcd of this machine")

	file := filepath.Join(lib, "requorum", "repair", "etcd.yaml")
	_, members, _ := strings.Cut(string(read(t, s.dir+"/requorum.yaml")), "    members:")
	members, _, _ = strings.Cut(members, "stores:")
	completed := strings.Replace(string(read(t, file)), "    # members:\n", "    members:"+members, 1)
	if err := os.WriteFile(file, []byte(completed), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, flags := range [][]string{nil, {dataDir}} {
		repair(flags...).Exits(t, command.ExitOK, "was edited, and is used", "starts etcd")
		if string(read(t, file)) != completed {
			t.Fatalf("repair %s has overwritten the file", flags)
		}
	}
}
