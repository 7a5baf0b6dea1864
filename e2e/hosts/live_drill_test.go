package hosts

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

const allowLiveDrills = `sed -i 's/^  dcs:.*/&\n    live_drills: allowed/' ` + packagedConfig

// slowStart keeps etcd away for longer than Patroni's ttl. Without failsafe mode, the primary would step down.
const slowStart = "/etc/systemd/system/etcd.service.d/slow.conf"

// TestLiveDrills runs live drills while clients write to etcd, and to PostgreSQL through HAProxy. No acknowledged write
// is lost, and the same primary runs throughout. In every third drill, from the first on, etcd starts slowly.
func TestLiveDrills(t *testing.T) {
	need.Tier(t, need.Nightly)
	given := cmp.Or(os.Getenv("REQUORUM_LIVE_DRILLS"), "10")
	count, err := strconv.Atoi(given)
	if err != nil || count < 1 {
		t.Fatalf("DRILLS=%s: give a positive number", given)
	}
	s := newScene(t, incident{primary: "h2", prepare: (*scene).installPatroni4})
	s.shell(allowLiveDrills, s.all[0])
	before := s.describePrimary()
	table := "| drill | seconds without etcd | lost writes in etcd | lost rows | failed transactions |\n" +
		strings.Repeat("| --- ", 5) + "|\n"
	for n := range count {
		table += fmt.Sprintf("| %d | %s |\n", n+1, s.drillUnderLoad(n))
		if after := s.describePrimary(); after != before {
			t.Fatalf("the primary was %s, and is %s\n%s", before, after, table)
		}
	}
	t.Logf("the longest time between two rows was %s\n%s", s.db.longestPause(t), table)
}

// patroni4 returns a directory with the newest Patroni, whose program is called patroni.
func patroni4(t testing.TB) string {
	cache, err := etcdtest.CacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "patroni-unstable")
	command.Run(t, command.Options{}, "sh", "../patroni/patroni4.sh", dir).Exits(t, command.ExitOK)
	return dir
}

// installPatroni4 makes the hosts run the newest Patroni in the place of Debian's.
func (s *scene) installPatroni4() {
	dir := patroni4(s.t)
	for _, h := range s.all {
		command.Run(s.t, command.Options{}, "cp", "-aT", dir, h.disk("root", "/opt/patroni")).Exits(s.t, command.ExitOK)
		h.file(s.t, "/etc/systemd/system/patroni.service.d/newest.conf",
			"[Service]\nExecStart=\nExecStart=/opt/patroni/patroni /etc/patroni/config.yml\n", 0o644)
	}
	s.shell("systemctl daemon-reload", s.all...)
}

// describeServer returns the primary's address, start and timeline.
func (s *scene) describeServer() string {
	var server string
	until(s.t, "the primary to answer", func() bool {
		var err error
		server, err = s.db.query(s.t, "127.0.0.1",
			"SELECT inet_server_addr(), pg_postmaster_start_time(), left(pg_walfile_name(pg_current_wal_lsn()), 8)")
		return err == nil
	})
	return strings.TrimSpace(server)
}

// describePrimary returns what a drill must not change: the primary's server, and the settings.
func (s *scene) describePrimary() string {
	server := s.describeServer()
	member, err := s.etcd.Get(s.t.Context(), "/service/main/members/"+s.primary.name)
	if s.must(err); member.Count != 1 || strings.Contains(string(member.Kvs[0].Value), `"version":"3.`) {
		s.t.Fatalf("no Patroni 4 is registered for the primary: %v", member.Kvs)
	}
	config, err := s.etcd.Get(s.t.Context(), "/service/main/config")
	s.must(err)
	return server + " with " + strings.ReplaceAll(string(config.Kvs[0].Value), " ", "")
}

// drillUnderLoad runs the drill with this index, and returns its cells for the table.
func (s *scene) drillUnderLoad(n int) string {
	t, delay := s.t, 0
	if n%3 == 0 {
		delay = 45
	}
	for _, h := range s.all {
		h.file(t, slowStart, fmt.Sprintf("[Service]\nExecStartPre=/bin/sleep %d\n", delay), 0o644)
	}
	s.shell("systemctl daemon-reload", s.all...)
	w := s.write(t, s.etcd, fmt.Sprintf("/app/drill/%d/", n))
	w.atLeast(t, 100)
	failedBefore := len(s.db.failed(t))
	r := s.requorum("drill", "dcs", "--live", "-o", "json")
	t.Log(r.Stderr)
	r.Exits(t, command.ExitOK)
	var report drills.Report
	r.Decode(t, &report)
	w.atLeast(t, len(w.acknowledged())+100)
	s.ledger = append(s.ledger, w.end()...)
	s.db.awaitRows(t, 5)
	rows := s.db.ledger(t)
	lostRows, err := s.db.missing(t, s.primary, rows)
	s.must(err)
	lost := s.countLost()
	if lost+len(lostRows) > 0 || report.Restore.Source.Kind != "store" {
		t.Errorf("%d writes and the rows %v are lost: %s", lost, lostRows, r)
	}
	t.Log(strings.Join(report.Outage.Lines(), "\n"))
	return fmt.Sprintf("%.0f | %d of %d | %d of %d | %d", *report.Outage.EtcdSeconds, lost, len(s.ledger),
		len(lostRows), len(rows), len(s.db.failed(t))-failedBefore)
}
