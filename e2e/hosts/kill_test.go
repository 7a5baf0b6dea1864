package hosts

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// elsewhere returns a desk with the same host name, but with its own home directory and spool. So it has no files of
// the first desk, but knows which of its processes have ended.
func (d *desk) elsewhere(t testing.TB) *desk {
	t.Helper()
	other := d.site.newDesk(t, d.name+"-elsewhere", d.site.hosts...)
	other.name = d.name
	return other
}

// whole fails the test if a host's member is empty, or if the members that answer are of more than one cluster.
func (s *site) whole(t testing.TB) {
	t.Helper()
	ids := map[uint64][]string{}
	for _, h := range s.hosts {
		if _, err := os.Stat(h.disk("srv", "etcd", "member", "snap", "db")); err != nil {
			t.Errorf("the member on %s is empty: %v", h.name, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		if st, err := s.client(t, h).Status(ctx, h.clientURL()); err == nil {
			ids[st.Header.ClusterId] = append(ids[st.Header.ClusterId], h.name)
		}
		cancel()
	}
	if len(ids) > 1 {
		t.Errorf("two clusters run: %v", ids)
	}
}

// settled fails the test if a host has anything of a run that is not finished.
func (s *site) settled(t testing.TB) {
	t.Helper()
	for _, h := range s.hosts {
		if j := h.unfinished(t); j != nil {
			t.Errorf("run %s is unfinished on %s", j.Run, h.name)
		}
		for _, left := range []string{"held", "etcd.requorum/lock", "etcd.requorum/inhibited"} {
			if _, err := os.Stat(h.disk("srv", left)); err == nil {
				t.Errorf("on %s there is still %s", h.name, left)
			}
		}
		h.onceFounded(t)
	}
}

// TestKilledCoordinator kills the coordinator when the journals of all hosts contain a step as done. A user without the
// files of the coordinator then continues the run or rolls it back. The test compares all rows each time. No member is
// ever empty, and there are never two clusters. TestKilledThenResumed and TestKilledThenRolledBack in package restore
// test the other steps, without SSH.
func TestKilledCoordinator(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	s.installProgram(t)
	d := s.newDesk(t, "desk1", s.hosts...)
	other := d.elsewhere(t)
	etcdtest.MustFill(t, s.found(t, s.hosts...), etcdtest.FillOptions{Keys: 300})
	d.run(t, "backup", "dcs").Exits(t, command.ExitOK)
	saved, first := s.rows(t, s.hosts...), firstBackup(t, d)
	for _, step := range etcdtest.Variations([]string{"start"}, "exchange", "lock", "stage", "agents") {
		t.Run("resumed after "+step, func(t *testing.T) {
			etcdtest.Put(t, s.client(t, s.hosts...), "/later", step)
			late := s.rows(t, s.hosts...)
			for _, h := range s.hosts {
				h.exec(t, "sh", "-c", "kill -KILL $(cat /srv/etcd.pid)")
			}
			d.killedAfter(t, step, "restore", "dcs", "--yes", "--from", "store", "--at", first)
			s.whole(t)
			if r := other.restore(t, command.ExitOK); len(r.Members) != 3 {
				t.Errorf("proven members: %+v", r.Members)
			}
			etcdtest.MustEqual(t, saved, s.rows(t, s.hosts...))
			s.settled(t)
			if step != "start" {
				return
			}
			// What is finished is undone, too: by a restore of what had been there, with what the backup did not have.
			other.run(t, "rollback", "dcs", "--yes").Exits(t, command.ExitOK)
			etcdtest.MustEqual(t, values(late), values(s.rows(t, s.hosts...)))
			s.settled(t)
		})
	}
	type kill struct {
		step    string
		started bool // clients can have seen the new cluster
	}
	for _, c := range etcdtest.Variations([]kill{{"exchange", false}}, kill{"start", true}, kill{"stop", false},
		kill{"backup", true}) {
		t.Run("rolled back after "+c.step, func(t *testing.T) {
			etcdtest.Put(t, s.client(t, s.hosts...), "/later", c.step)
			want, id := s.rows(t, s.hosts...), clusterOf(t, s.client(t, s.hosts...))
			d.killedAfter(t, c.step, "restore", "dcs", "--yes", "--from", "store", "--replace-healthy", "dcs")
			s.whole(t)
			other.run(t, "rollback", "dcs", "--yes").Exits(t, command.ExitOK)
			got, now := s.rows(t, s.hosts...), clusterOf(t, s.client(t, s.hosts...))
			if now == id {
				etcdtest.MustEqual(t, want, got)
			} else {
				etcdtest.MustEqual(t, values(want), values(got))
			}
			if (now == id) == c.started {
				t.Errorf("the old cluster has its old id: %v; clients could have seen the new one: %v", now == id, c.started)
			}
			s.settled(t)
		})
	}
}
