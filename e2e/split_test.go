package e2e

import (
	"os"
	"slices"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// The first member has deleted two keys with the raft entries that have deleted nothing on the others. Its backup is
// not a later state of theirs.
func TestMinorityThatDeletedKeys(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.putEach("/a/", 8)
	want, minority := s.rows(), s.Members[0]
	s.Stop(t)
	for _, m := range s.Members {
		tool(t, "cp", "-a", m.DataDir, m.DataDir+".early")
	}
	deleteTwo := func(prefix string) {
		s.Start(t)
		etcdtest.Delete(t, s.Client(t), prefix+"000")
		etcdtest.Delete(t, s.Client(t), prefix+"001")
		s.Stop(t)
	}
	move := func(from, to string) {
		if err := os.RemoveAll(to); err != nil || os.Rename(from, to) != nil {
			t.Fatalf("move %s to %s: %v", from, to, err)
		}
	}
	deleteTwo("/a/")
	s.Start(t)
	s.backup()
	s.Stop(t)
	move(minority.DataDir, minority.DataDir+".wrong")
	for _, m := range s.Members {
		move(m.DataDir+".early", m.DataDir)
	}
	deleteTwo("/none/")
	for range 3 { // they pass the raft index and the term of the backup
		s.Start(t)
		s.Stop(t)
	}
	minority.Wipe(t)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "removes 2 keys", "--from survivor:")
	s.restore("--from", "survivor:"+s.Members[1].Name)
	etcdtest.MustEqual(t, want, unleased(s.rows()))
}

// The best disk has a wrong value. The other has stopped with it, but has applied fewer entries, so no hash compares.
func TestWrongValueOnTheBestDisk(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.backup()
	s.putEach("/data/", 3)
	wrong := s.Followers(t)[0]
	s.damage(wrong, changeValue)
	s.WaitHealthy(t)
	followers := slices.DeleteFunc(s.Followers(t), func(m *etcdtest.Member) bool { return m == wrong })
	followers[0].Stop(t)
	s.putEach("/later/", 1)
	wrong.WaitHealthy(t)
	// This commits the database. With the wrong value as its newest, it would be rebuilt from the raft log.
	_, err := s.Client(t).Defragment(t.Context(), wrong.ClientURL)
	proofMust(t, err)
	s.Kill(t)
	for _, m := range s.Members {
		if m != wrong && m != followers[0] {
			m.Wipe(t)
		}
	}
	tool(t, "find", wrong.DataDir, followers[0].DataDir, "-name", "*.wal", "-exec", "touch", "{}", "+")
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "--from survivor:"+followers[0].Name)
	s.run("restore", "dcs", "--yes", "--before", "/later/000").Exits(t, command.ExitRefused, "one of them is damaged")
}

// The member with a wrong value still runs, without a quorum.
func TestRunningMemberIsOutvoted(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.backup()
	s.putEach("/data/", 3)
	want := s.rows()
	s.damage(s.Members[0], changeValue)
	s.putEach("/later/", 1)
	s.WaitHealthy(t)
	for _, m := range s.Members[1:] {
		if _, err := s.Client(t).Defragment(t.Context(), m.ClientURL); err != nil { // it commits the database
			t.Fatal(err)
		}
	}
	for _, m := range s.Members[1:] {
		m.Kill(t)
	}
	s.restore()
	etcdtest.MustEqual(t, want, s.rows()[:len(want)])
}
