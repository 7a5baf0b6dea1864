package e2e

import (
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/history/readiness"
)

// mustBeReady runs config check, and compares its exit code and the states of the parts. It returns the result.
func (s *site) mustBeReady(code int, summary string, words ...string) *readiness.Result {
	s.t.Helper()
	var told struct{ Readiness []*readiness.Result }
	s.run("config", "check", "-o", "json").Exits(s.t, code, words...).Decode(s.t, &told)
	if len(told.Readiness) != 1 || told.Readiness[0].Summary() != summary {
		s.t.Fatalf("config check has found %+v, want %s", told.Readiness[0], summary)
	}
	return told.Readiness[0]
}

// config check finds what would stop a restore, and where it finds nothing, the plan passes.
func TestReadiness(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.mustBeReady(command.ExitOK, "data not tried, hosts proven, clients not tried", "there is no backup yet")
	etcdtest.MustFill(t, s.Client(t), etcdtest.FillOptions{Keys: 10})
	first := s.backup()
	if !s.mustBeReady(command.ExitOK, "data proven, hosts proven, clients not tried").Ready {
		t.Error("a cluster without agents is not ready")
	}
	s.run("restore", "dcs", "--dry-run", "--replace-healthy", "dcs").Exits(t, command.ExitOK)

	s.replace("start: ", "start: etcd --force-new-cluster; ")
	s.mustBeReady(command.ExitPartly, "data proven, hosts failed, clients not tried", "force-new-cluster")
	t.Log(s.run("config", "check").Exits(t, command.ExitPartly, "would NOT work").Stdout)

	old := s.key
	s.newKey()
	s.backup()
	s.mustBeReady(command.ExitPartly, "data failed, hosts proven, clients not tried", "1 of 2 encrypted backups", first.ID,
		"config rotate-key")
	s.file("age.key", old.String()+"\n"+s.key.String()+"\n")
	s.mustBeReady(command.ExitOK, "data proven, hosts proven, clients not tried")

	// A machine that only writes, and a cluster that is only backed up.
	s.replace("identity_file: age.key", "")
	s.mustBeReady(command.ExitOK, "data not tried, hosts proven, clients not tried")
	s.configure()
	text := string(read(t, s.dir+"/requorum.yaml"))
	s.replace(text[strings.Index(text, "    members:"):strings.Index(text, "\nstores:")], "")
	s.mustBeReady(command.ExitOK, "data proven, hosts not tried, clients not tried")
}

// newKey replaces the key as a person would by hand: the old one is gone.
func (s *site) newKey() {
	s.t.Helper()
	key, err := age.GenerateX25519Identity()
	if err != nil {
		s.t.Fatal(err)
	}
	s.key = key
	s.file("age.key", key.String()+"\n")
	s.configure()
}
