package e2e

import (
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// moveOver puts an old copy in the place of a file or directory.
func moveOver(t *testing.T, dir, old string) {
	t.Helper()
	tool(t, "rm", "-r", dir)
	tool(t, "mv", old, dir)
}

// takeLaterDiskAway takes a backup, writes more, and moves the data dir to DIR.away. It returns DIR.
func takeLaterDiskAway(t *testing.T, s *site) string {
	t.Helper()
	s.put(1, 5)
	s.backup()
	s.put(6, 8)
	s.Stop(t)
	dir := s.Members[0].DataDir
	tool(t, "mv", dir, dir+".away")
	return dir
}

// The disk is away for the plan, and returns in some form while the question is open.
func TestDataAppearsDuringTheQuestion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		remove string
		code   int
		want   string
	}{
		"database": {"wal", command.ExitRefused, "the database of"},
		"raft log": {"snap", command.ExitRefused, "the raft log of etcd1 has new changes"},
		"import":   {"", command.ExitRefused, "has new changes"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSingleSite(t)
			dir := takeLaterDiskAway(t, s)
			answer := s.ask("restore dcs")
			if c.remove == "" {
				s.run("import", "dcs", filepath.Join(dir+".away", "member", "snap", "db")).Exits(t, command.ExitOK)
			} else {
				tool(t, "find", filepath.Join(dir+".away", "member", c.remove), "-type", "f", "-delete")
				tool(t, "mv", dir+".away", dir)
			}
			answer().Exits(t, c.code, c.want)
		})
	}
}

// A disk from before a restore, or the backup of a cluster that began anew, can have more despite a lower revision.
func TestLowerRevisionsAreNamed(t *testing.T) {
	s := newSingleSite(t)
	dir := takeLaterDiskAway(t, s)
	s.restore()
	s.Stop(t)
	moveOver(t, dir, dir+".away")
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitRefused, "--from survivor:etcd1")

	s = newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.put(1, 9)
	first := s.backup()
	s.restartEmpty()
	s.put(10, 11)
	later := s.backup()
	s.run("lines", "accept", "dcs", later.Line).Exits(t, command.ExitOK)
	s.lose()
	s.run("restore", "dcs", "--plan", "--at", first.ID).Exits(t, command.ExitOK, "what only backup "+later.ID+" has")
}

// The others run on old copies of their disks, so the member that is replaced is the only one with the last writes. It
// has them in its database, and then only in its raft log.
func TestReplacedMemberIsAhead(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.Stop(t)
	for _, m := range s.Members {
		tool(t, "cp", "-a", m.DataDir, m.DataDir+".old")
	}
	s.Start(t)
	s.putEach("/data/", 4)
	s.Members[2].WaitHealthy(t)
	s.Stop(t)
	for _, m := range s.Members[:2] {
		moveOver(t, m.DataDir, m.DataDir+".old")
		m.Start(t)
	}
	s.Members[0].WaitHealthy(t)
	s.Members[1].WaitHealthy(t)
	name := s.Members[2].Name
	s.run("replace-member", "dcs", name, "--yes").Exits(t, command.ExitRefused, "--from survivor:"+name)
	s.run("replace-member", "dcs", name, "--plan", "--replace-healthy", name).Exits(t, command.ExitOK, "runs prune dcs")
	dir := s.Members[2].DataDir
	moveOver(t, dir+"/member/snap/db", dir+".old/member/snap/db")
	s.run("replace-member", "dcs", name, "--yes").Exits(t, command.ExitRefused, "--from survivor:"+name)
	s.restore("--from", "survivor:"+name, "--replace-healthy", "dcs")
	if rows := unleased(s.rows()); len(rows) != 4 {
		t.Errorf("restored: %v", rows)
	}
}

// The old data dir has lost its last writes since the restore kept it.
func TestRollbackToLessThanWasKept(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	s.Stop(t)
	dir := s.Members[0].DataDir
	tool(t, "cp", "-a", dir, dir+".old")
	s.Start(t)
	s.put(6, 8)
	want := s.rows()
	s.backup()
	s.Stop(t)
	s.restore()
	kept, _ := filepath.Glob(dir + ".before-*")
	if len(kept) != 1 {
		t.Fatalf("kept: %q", kept)
	}
	moveOver(t, kept[0]+"/member", dir+".old/member")
	s.run("rollback", "dcs", "--yes").Exits(t, command.ExitRefused, "what is left of them", "--discard-writes")
	etcdtest.MustEqual(t, want, unleased(s.rows()))
}
