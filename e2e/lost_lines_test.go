package e2e

import (
	"os"
	"testing"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// A clean-up by age deletes the objects of lines first. The backups still show that etcd went back.
func TestLinesDeletedByAge(t *testing.T) {
	s := newSingleSite(t)
	deleteLines := func() {
		if err := os.RemoveAll(s.storeDir() + "/dcs/lines"); err != nil {
			t.Fatal(err)
		}
	}
	s.fill(30, 20)
	s.backup()

	deleteLines()
	s.run("check", "dcs", "--wait", "0").Exits(t, checkWarning, "nothing below lines/")
	s.backup()
	s.run("check", "dcs", "--wait", "0").Exits(t, command.ExitOK)

	want := s.rows()
	deleteLines()
	s.lose()
	s.Start(t)
	s.WaitHealthy(t)
	s.critical(string(check.ProblemWentBack))
	s.run("backup", "dcs").Exits(t, command.ExitOK, "does not become the latest")

	offer, _ := s.critical(string(check.ProblemWentBack))
	s.paste(offer, "restore", "--yes").Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, onlyValues(want), onlyValues(s.rows()))
}
