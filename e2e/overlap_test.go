package e2e

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The manifest of a slow backup arrives after the next backup. Only the captured changes show that both are one
// history.
func TestOverlappingBackups(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	s, _, serve := newCapturedSite(t, 1)
	writeInNextSecond := func(key int) {
		begun := time.Now().Unix()
		until(t, "the next second", func() bool { return time.Now().Unix() > begun })
		s.objectWith(s.put(key, key))
	}
	writeInNextSecond(11)
	slow, err := filepath.Glob(s.storeDir() + "/dcs/snapshots/*/*" + s.backup().ID + "/manifest.json")
	if len(slow) != 1 {
		t.Fatalf("the manifests are %v: %v", slow, err)
	}
	tool(t, "mv", slow[0], s.dir)
	writeInNextSecond(12)
	s.backup()
	tool(t, "mv", s.dir+"/manifest.json", slow[0])
	s.objectWith(s.put(13, 13))
	serve.Kill(t)
	s.lose()
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK)
	tool(t, "rm", "-r", s.storeDir()+"/dcs/changes")
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitRefused, "may be of another history")
}
