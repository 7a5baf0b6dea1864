package e2e

import (
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// The third of four backups is taken while the clock is wrong.
func TestClockStepChangesNoState(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		third time.Duration // its age by its time
		at    string
	}{
		"backwards": {5 * time.Hour, "210m ago"},
		"forwards":  {time.Hour, "90m ago"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newPlainSite(t, "")
			for i, age := range []time.Duration{6 * time.Hour, 4 * time.Hour, c.third, 2 * time.Hour} {
				s.put(10+i, 10+i)
				s.backUpAgo(age)
			}
			want := s.rows()
			s.healthy()

			s.lose()
			s.run("restore", "dcs", "--yes", "--at", c.at).Exits(t, command.ExitRefused)
			s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK)
			etcdtest.MustEqual(t, want, s.rows())
		})
	}
}

// The newest backup has a time at which capture did not run.
func TestChangesContinueAMisdatedBackup(t *testing.T) {
	t.Parallel()
	s := newPlainSite(t, "    capture: 1s")
	serve := s.serveUntilBase()
	s.objectWith(s.put(4, 4))
	s.backUpAgo(-time.Hour)
	s.objectWith(s.put(5, 5))
	want := s.rows()
	serve.Kill(t)

	s.lose()
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, want, s.rows())
}
