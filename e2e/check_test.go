package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// All members are stopped, and the disk of one is lost. etcd must be started on the other two only: a member without
// its data would vote without what it has acknowledged.
func TestCheckAdvisesNoStartWithoutData(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 3}})
	s.configure()
	s.Kill(t)
	s.Members[2].Wipe(t)
	r := s.run("check", "dcs")
	for _, want := range []string{"quorum lost: etcd is stopped on etcd1 and etcd2, and", "requorum repair dcs",
		"member etcd3 is stopped", "do not start it, because its data dir has no database"} {
		if !strings.Contains(r.Stdout+r.Stderr, want) {
			t.Errorf("check does not report %q:\n%s", want, r)
		}
	}
}

// A directory that only has the name of a new backup does not count as one.
func TestCheckReadsTheNewestManifest(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	b := s.backup()
	dirs, err := filepath.Glob(s.storeDir() + "/dcs/snapshots/*/*" + b.ID)
	if err != nil || len(dirs) != 1 {
		t.Fatal(dirs, err)
	}
	write(t, dirs[0]+"/manifest.json", []byte("x"))
	s.run("check", "dcs").Exits(t, 2, "there is no backup")
}

// Two members return on old copies of their disks, and pass the third, which has the only copy of three writes.
func TestCheckAdvisesNoStartOverOtherWrites(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.backup()
	s.Stop(t)
	others, third := s.Members[:2], s.Members[2]
	for _, m := range others {
		tool(t, "cp", "-a", m.DataDir, m.DataDir+".old")
	}
	s.Start(t)
	s.putEach("/only/", 3)
	s.WaitHealthy(t)
	third.Stop(t)
	s.putEach("/later/", 1)
	if r := s.run("check", "dcs").Exits(t, 1, "starts etcd there"); strings.Contains(r.Stdout, "do not start") {
		t.Errorf("a member that only lags is not to be started:\n%s", r)
	}
	s.Kill(t)
	for _, m := range others {
		m.Wipe(t)
		tool(t, "mv", "-T", m.DataDir+".old", m.DataDir)
	}
	s.run("check", "-v").Exits(t, 2, "has forgotten what it had acknowledged", "rebuilds the cluster")
	for _, m := range others {
		m.Start(t)
	}
	for _, m := range others {
		m.WaitHealthy(t)
	}
	s.putEach("/new/", 20)
	for _, advice := range []string{"replace-member dcs " + third.Name, "rebuilds the cluster"} {
		r := s.run("check", "-v").Exits(t, 2, "its disk has writes that", advice)
		if strings.Contains(r.Stdout, "starts etcd") {
			t.Errorf("the advice overwrites the third member:\n%s", r)
		}
		s.Kill(t)
	}
	for _, m := range s.Members { // as if all had stopped together
		tool(t, "find", m.DataDir, "-name", "*.wal", "-exec", "touch", "{}", "+")
	}
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "--from survivor:"+third.Name)
}

// Without its raft log, etcd starts and takes no writes.
func TestCheckAdvisesNoStartWithoutLog(t *testing.T) {
	s := newSingleSite(t)
	s.backup()
	s.Stop(t)
	tool(t, "rm", "-r", filepath.Join(s.Members[0].DataDir, "member", "wal"))
	s.run("check", "-v").Exits(t, 2, "its raft log cannot be read", "rebuilds the cluster")
}

// The backups are encrypted to a key that this machine should have, and lacks.
func TestIdentityThatDoesNotFit(t *testing.T) {
	s := newSingleSite(t)
	s.replace("    endpoints:", "    retention: {last: 1, minimum: 1}\n    endpoints:")
	for i := range 2 {
		s.put(i, i)
		s.backup()
	}
	s.run("keygen").Exits(t, 0)
	tool(t, "mv", filepath.Join(s.dir, "requorum.key"), filepath.Join(s.dir, "age.key"))
	s.run("check", "dcs").Exits(t, 1, "does not decrypt")
	s.run("expire", "dcs", "--now", "--yes").Exits(t, command.ExitRefused, "does not decrypt")
	s.file("age.key", "")
	s.run("expire", "dcs", "--now", "--yes").Exits(t, command.ExitRefused, "does not decrypt")
}

// Members that start on old copies of their disks would make the cluster go back.
func TestCheckAdvisesNoStartBehindTheStores(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	m, old := s.Members[0], filepath.Join(t.TempDir(), "old")
	m.Stop(t)
	if err := os.CopyFS(old, os.DirFS(m.DataDir)); err != nil {
		t.Fatal(err)
	}
	m.Start(t)
	m.WaitHealthy(t)
	s.putEach("/data/", 30)
	s.backup()
	m.Stop(t)
	if err := errors.Join(os.RemoveAll(m.DataDir), os.Rename(old, m.DataDir)); err != nil {
		t.Fatal(err)
	}
	r := s.run("check", "-v").Exits(t, 2, "its disk is older than what the stores have", "rebuilds the cluster")
	if strings.Contains(r.Stdout, "starts etcd") {
		t.Errorf("check advises a start:\n%s", r)
	}
}

// Without objectives.rpo, backups that fail become critical all the same. A drill judges no objective that was not set.
func TestOldBackupIsCriticalWithoutObjective(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: `    schedules: {snapshot: "@hourly"}`})
	s.put(1, 2)
	s.backup()
	s.run("check", "dcs").Exits(t, command.ExitOK)
	s.replace("@hourly", "@every 1s")
	until(t, "the backup to be too old", func() bool { return s.run("check", "dcs").Code == checkCritical })
	s.run("check", "dcs").Exits(t, checkCritical, "longer ago than 2s")
	s.drill(command.ExitOK)
}
