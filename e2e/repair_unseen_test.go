package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// The tests of this file show that what repair has not seen does not count as agreement.

// copyDisks copies the data dirs of the stopped members. The result puts the copies in their places, as a virtual
// machine does that is rolled back.
func (s *site) copyDisks() (rollBack func()) {
	for _, m := range s.Members {
		tool(s.t, "cp", "-a", m.DataDir, m.DataDir+".copy")
	}
	return func() {
		for _, m := range s.Members {
			moveOver(s.t, m.DataDir, m.DataDir+".copy")
		}
	}
}

// repairConfirming runs repair --yes on a terminal, where a person confirms every condition.
func (s *site) repairConfirming() command.Result {
	s.t.Helper()
	keyboard, terminal := command.OpenTerminal(s.t)
	if _, err := keyboard.WriteString(strings.Repeat("yes\n", len(s.Members))); err != nil {
		s.t.Fatal(err)
	}
	return command.Run(s.t, command.Options{Dir: s.dir}, "sh", "-c", s.program+" repair --yes <"+terminal)
}

// restartWith restarts a member with another command line, and waits for none.
func restartWith(t *testing.T, m *etcdtest.Member, args []string, more ...string) {
	t.Helper()
	m.Stop(t)
	m.Args = slices.Concat(args, more)
	m.Start(t)
}

func mustLack(t *testing.T, r command.Result, words ...string) {
	t.Helper()
	for _, w := range words {
		if strings.Contains(r.Stdout+r.Stderr, w) {
			t.Errorf("the output contains %q:\n%s", w, r)
		}
	}
}

// The disks were rolled back, which only the store could show.
func TestRepairWhileTheStoreIsAway(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	s.Stop(t)
	rollBack := s.copyDisks()
	s.Start(t)
	s.put(6, 9)
	want := s.rows()
	s.backup()
	s.Stop(t)
	rollBack()
	bringBack := s.takeAway(s.storeDir())

	r := s.run("repair", "--yes").Exits(t, command.ExitPartly, "any later writes that only the stores may have",
		"Not compared: store main does not answer")
	mustLack(t, r, "loses nothing")
	bringBack()
	s.repairConfirming().Exits(t, command.ExitOK, "lost data by accident")
	etcdtest.MustEqual(t, want, s.rows())
}

// Without the store, the nodes of Patroni show whether the disk is the last one.
func TestRepairAsksPatroniWhileTheStoreIsAway(t *testing.T) {
	t.Parallel()
	s, nodes := siteWithScopes(t, 1, 1, 0)
	s.takeAway(s.storeDir())
	s.Kill(t)

	nodes[0].promotions.Store(1)
	s.run("repair", "--yes").Exits(t, command.ExitRefused, "a is on timeline 2, and the disk ends with timeline 1")
	nodes[0].promotions.Store(0)
	nodes[0].on.Store(false)
	s.run("repair", "--yes").Exits(t, command.ExitRefused, "could not be compared with the disks: no answer from")
	if s.Members[0].Running() {
		t.Fatal("etcd was started without an answer")
	}
	nodes[0].on.Store(true)
	s.run("repair", "--yes").Exits(t, command.ExitPartly, "etcd is started", "Not compared: store main")
}

func TestRepairOfAnEmptyStartWithoutTheStore(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	s.backup()
	s.restartEmpty()

	bringBack := s.takeAway(s.storeDir())
	s.run("repair", "--yes", "-o", "json").Exits(t, command.ExitPartly, `"ok": false`, "store main does not answer")
	bringBack()
	tool(t, "mv", s.storeDir(), s.storeDir()+".unmounted")
	tool(t, "mkdir", s.storeDir())
	r := s.run("repair", "--yes").Exits(t, command.ExitPartly, "store main is empty, or is not mounted")
	mustLack(t, r, "needs no repair")
}

// An etcd whose config file is gone runs on, and would not start again.
func TestRestoreWithoutTheConfigFileOfEtcd(t *testing.T) {
	s := newSingleSite(t)
	m := s.Members[0]
	var settings string
	for _, arg := range m.Args[1:] {
		if key, value, isSet := strings.Cut(strings.TrimPrefix(arg, "--"), "="); isSet {
			settings += key + ": " + value + "\n"
		}
	}
	file := s.file("etcd.yaml", settings)
	restartWith(t, m, m.Args[:1], "--config-file="+file)
	s.WaitHealthy(t)
	s.put(1, 5)
	s.backup()
	const proven = "hosts     proven"
	s.run("config", "check").Exits(t, command.ExitOK, proven)

	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	pid := m.PID()
	mustLack(t, s.run("config", "check").Exits(t, command.ExitPartly, file+" of the running etcd is gone"), proven)
	s.run("restore", "dcs", "--yes", "--replace-healthy", "dcs").Exits(t, command.ExitError, file, "nothing was changed")
	if m.PID() != pid {
		t.Error("etcd was stopped")
	}

	m.Stop(t) // its start command is a script, which shows no settings
	mustLack(t, s.run("config", "check"), proven)
}

// repair exits with 0 only if check finds nothing critical in etcd, and prints the remedy that check knows.
func TestRepairOfACriticalCluster(t *testing.T) {
	t.Parallel()
	t.Run("a member was added with a wrong URL", func(t *testing.T) {
		s := newSingleSite(t)
		s.AddMember(t)
		s.endpoints = s.Endpoints()
		s.configure()
		s.backup()
		wrong := fmt.Sprint("http://127.0.0.1:", etcdtest.FreePort(t))
		until(t, "etcd adds a member", func() bool {
			_, err := s.Client(t).MemberAdd(t.Context(), []string{wrong})
			return err == nil
		})
		s.run("check", "--wait", "0", "-o", "json").Exits(t, checkWarning, `"name": "quorum"`)
		s.run("repair", "--yes").Exits(t, command.ExitError, wrong, "etcdctl member remove", "is not repaired")
	})
	t.Run("the quota is nearly reached", func(t *testing.T) {
		s := newSingleSite(t)
		m := s.Members[0]
		s.fill(400, 10_000)
		s.backup() // which commits the database
		restartWith(t, m, m.Args, fmt.Sprint("--quota-backend-bytes=", m.Status(t).DbSize*102/100))
		s.WaitHealthy(t)
		s.critical("database_size")
		s.run("repair", "--yes").Exits(t, command.ExitError, "% of its quota", "defrag dcs --compact", "is not repaired")
	})
}

// force-new-cluster was left in the settings of the member that serves, so its next start would remove the others.
func TestRepairBesideForceNewCluster(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.put(1, 5)
	s.backup()
	want, first := s.rows(), s.Members[0]
	s.Stop(t)
	s.Members[1].Wipe(t)
	s.Members[2].Wipe(t)
	args := first.Args
	restartWith(t, first, args, "--force-new-cluster")
	first.WaitHealthy(t)

	s.repairConfirming().Exits(t, command.ExitError, "has force-new-cluster in its settings", "nothing was changed")
	s.run("replace-member", "dcs", "etcd2", "--yes").Exits(t, command.ExitRefused, "remove force-new-cluster on etcd1")

	restartWith(t, first, args)
	first.WaitHealthy(t)
	s.repairConfirming().Exits(t, command.ExitOK, "dcs is repaired")
	etcdtest.MustEqual(t, want, etcdtest.Rows(t, s.Client(t, s.Members[2].ClientURL)))
}
