package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// saveSnapshot writes a snapshot of etcdctl into the directory of the site.
func (s *site) saveSnapshot(name, endpoint string) {
	s.t.Helper()
	tool(s.t, etcdtest.Binary(s.t, "etcdctl", etcdtest.Latest), "--endpoints", endpoint, "snapshot", "save",
		filepath.Join(s.dir, name))
}

// A second operator confirms after the first one has restored the cluster, and after clients have written.
func TestLateConfirmationNamesTheLostWrites(t *testing.T) {
	need.Tier(t, need.Nightly)
	s := newSingleSite(t)
	s.put(1, 5)
	s.backup()
	s.lose()
	answer := s.ask("restore dcs")
	s.restore()
	s.put(6, 25)
	want := s.rows()

	answer().Exits(t, command.ExitRefused, "what was written after")
	etcdtest.MustEqual(t, want, s.rows())
}

// repair announces the file that it restores, and keeps it in the commands that it offers.
func TestRepairAnnouncesItsFile(t *testing.T) {
	need.Tier(t, need.Nightly)
	s := newSingleSite(t)
	s.put(1, 5)
	s.saveSnapshot("old.db", s.endpoints[0])
	s.put(6, 8)
	s.backup()
	s.configureVersion()
	s.lose()
	s.run("repair", "--from", "file:old.db", "--plan").Exits(t, command.ExitOK, "from the file old.db")

	s.run("restore", "dcs", "--store", s.storeDir(), "--from", "file:old.db", "--set-password").
		Exits(t, command.ExitUsage, "--data-dir DIR --set-password --from file:old.db")
}

// The first offer gives a running cluster a new password, and keeps the writes since the backup.
func TestLostPasswordLosesNoWrite(t *testing.T) {
	need.Tier(t, need.Nightly)
	s := newSingleSite(t)
	s.put(1, 10)
	s.EnableAuth(t, "lost")
	s.cluster = "    username: root\n    password_file: " + s.file("password", "lost\n")
	s.configure()
	s.backup()
	s.put(11, 13)
	want := s.rows()
	s.file("password", "new\n")

	refused := s.run("restore", "dcs", "--set-password", "--yes").Exits(t, command.ExitRefused)
	first := command.Offers(refused.Stderr)[0]
	if !strings.Contains(first.Intro, "stop etcd") {
		t.Fatalf("the disks are not offered first:\n%s", refused)
	}

	s.Stop(t)
	s.run(first.Args...).Exits(t, command.ExitOK)
	s.RootPassword = "new"
	etcdtest.MustEqual(t, want, s.rows())
}

// --from store does not say which of two histories is meant, so the remedy keeps the backup that it has named.
func TestRepairFromStoreKeepsItsBackup(t *testing.T) {
	need.Tier(t, need.Nightly)
	s := newSingleSite(t)
	s.put(1, 10)
	good := s.backup()
	want := s.rows()
	s.restartEmpty()
	s.put(11, 12)
	s.backup()

	refused := s.run("repair", "--from", "store", "--yes").Exits(t, command.ExitRefused, "--at "+good.ID+" --from store")
	s.run(append(command.Offers(refused.Stdout + refused.Stderr)[0].Args, "--yes")...).Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, want, s.rows())
}
