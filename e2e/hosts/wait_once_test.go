package hosts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// decide returns what repair would do: its exit code, what it has seen of each member, and the causes.
func (d *desk) decide(t testing.TB, flags ...string) string {
	t.Helper()
	type cause struct {
		Kind    string
		Members []string
	}
	var report struct {
		Members []struct{ Name, Answer, Disk string }
		Steps   []struct{ Cause cause }
		Causes  []cause
	}
	r := d.run(t, append([]string{"-o", "json", "repair", "dcs", "--plan"}, flags...)...)
	r.Decode(t, &report)
	if !strings.HasPrefix(r.Stderr, "Asking etcd, its hosts") || strings.Count(r.Stderr, "Asking") != 1 {
		t.Errorf("the first line, and only that, must say what is waited for:\n%s", r)
	}
	return fmt.Sprintf("exit code %d, %+v", r.Code, report)
}

// Two machines are silent, and the third is at the end of a slow link.
func TestSlowIsNotDown(t *testing.T) {
	t.Parallel()
	s, d, want := newSiteAheadOfBackup(t)
	s.addFarLink(t)
	decidesAlike := func(code int) {
		t.Helper()
		s.plugDesk(t, nearBridge)
		near := d.decide(t)
		s.plugDesk(t, farBridge)
		if far := d.decide(t); far != near || !strings.HasPrefix(near, fmt.Sprintf("exit code %d,", code)) {
			t.Errorf("want exit code %d\non a fast link: %s\non a slow link: %s", code, near, far)
		}
	}
	decidesAlike(command.ExitOK)
	d.run(t, "repair", "dcs", "--yes", "--gone", "h3").Exits(t, command.ExitRefused, "the machine of h3 is not gone")
	for _, h := range s.hosts[1:] {
		h.off(t)
		h.cutFromDesk(t)
	}
	decidesAlike(command.ExitRefused)
	d.run(t, "repair", "dcs", "--yes", "--gone", "h2", "--gone", "h3").Exits(t, command.ExitPartly)
	etcdtest.MustEqual(t, want, s.rows(t, s.hosts[0]))
}
