package e2e

import (
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// Monitoring, and any other reader of a data dir, must not keep repair from starting or restoring the members.
func TestRepairBesideReaders(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.put(1, 10)
	s.backup()
	s.put(11, 20)
	want := s.rows()
	s.Kill(t)
	for _, m := range s.Members[1:] {
		m.Wipe(t)
	}

	reader := command.Start(t, command.Options{}, "sh", "-c", `exec 3<"$0"; flock -s 3; echo open; exec sleep 600`,
		filepath.Join(s.Members[0].DataDir, "member", "snap", "db"))
	reader.WaitStdout(t, "open")
	stopChecks := command.Loop(t, command.Options{Dir: s.dir, Env: s.env}, s.program, "check")
	s.run("repair", "--yes").Exits(t, command.ExitOK)
	stopChecks()
	etcdtest.MustEqual(t, want, s.rows())
}
