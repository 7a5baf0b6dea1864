package e2e

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// A chart that is installed again makes a new root password, and the probes of its pods log in with that.
func TestRestoreWithNewPassword(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.put(1, 3)
	s.EnableAuth(t, "old")
	s.cluster = "    username: root\n    password_file: " + s.file("password", "old\n")
	s.configure()
	s.backup()
	want := s.rows()
	s.lose()
	s.file("password", "new\n")

	s.run("restore", "dcs", "--yes").Exits(t, command.ExitError, "--set-password")
	s.run("restore", "dcs", "--set-password", "--plan").Exits(t, command.ExitOK, "root gets the configured password")
	s.killed("exchange", "restore", "dcs", "--set-password", "--yes")
	s.restore() // without the flag, which the run has
	s.RootPassword = "new"
	etcdtest.MustEqual(t, want, s.rows())
	s.run("config", "check").Exits(t, command.ExitOK) // the first backup has the new password, too
}
