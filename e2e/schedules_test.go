package e2e

import (
	"regexp"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// serve starts a missed run at once. A screen says so in words, and a pipe keeps the time that scripts read.
func TestMissedRunIsDueNow(t *testing.T) {
	need.Programs(t, "script")
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: `    schedules: {snapshot: "@yearly"}`})

	screen := s.startOnTerminal("schedules").Wait(t).Exits(t, command.ExitOK).Stdout
	if !regexp.MustCompile(`snapshot +@yearly +never +due now`).MatchString(screen) {
		t.Errorf("a screen shows:\n%s", screen)
	}

	piped := s.run("schedules").Exits(t, command.ExitOK).Stdout
	if !regexp.MustCompile(`snapshot +@yearly +never +\d{4}-`).MatchString(piped) {
		t.Errorf("a pipe gets:\n%s", piped)
	}
}
