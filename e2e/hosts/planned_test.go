package hosts

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
)

// monitorScript runs check again and again, with the wait in its argument. The name of each output has the beginning
// and the end in milliseconds, and the exit code.
const monitorScript = `while sleep 1; do
  begun=$(date +%s%3N)
  requorum check dcs -o json --wait $1 >/srv/output-$1
  code=$?
  mv /srv/output-$1 /srv/checks/$begun-$(date +%s%3N)-$code-$1
done
`

// monitorUnit takes the environment.
const monitorUnit = `[Service]
User=root
Environment=%s
ExecStart=/bin/sh /srv/monitor.sh %%i
[Install]
WantedBy=multi-user.target
`

// playPlannedWork runs check in loops through the planned work on etcd and Patroni. It is critical only while the
// client cannot write, and never offers a restore.
func playPlannedWork(t *testing.T) {
	s := newScene(t, incident{primary: "h2", prepare: func(s *scene) {
		for _, h := range s.all {
			s.installEtcd(h, etcdtest.V35)
			h.file(t, "/etc/systemd/system/etcd.service.d/program.conf",
				"[Service]\nExecStart=\nExecStart=/opt/etcd $DAEMON_ARGS\n", 0o644)
		}
	}})
	s.startMonitor()
	defer s.auditChecks() // also after a step has failed
	s.awaitRecovery()

	t.Log("===== a switchover")
	s.switchOver(s.all[2])
	s.awaitRecovery()

	t.Log("===== a rolling restart")
	for _, h := range s.all {
		s.shell("systemctl restart etcd", h)
		s.awaitRedundancy()
	}
	s.awaitRecovery()

	t.Log("===== an upgrade of etcd")
	s.upgradeInMaintenance(etcdtest.V36)

	t.Log("===== a reinstalled replica")
	replica := s.otherThan(s.db.primary(t))
	s.shell("systemctl stop patroni; rm -r /var/lib/postgresql/15/main", replica)
	s.awaitCheck("warns of the replica", func(c monitoredCheck) bool { return c.code == 1 && c.isDegraded() })
	s.shell("systemctl start patroni", replica)
	s.awaitRecovery()

	for _, h := range s.all {
		t.Log("===== a reboot of", h.name)
		s.reboot(h)
	}
	s.awaitCheck("is OK", func(c monitoredCheck) bool { return c.code == 0 && c.isWhole() })
	s.shell("systemctl stop monitor@0s monitor@30s", s.all[0])
}

// upgradeInMaintenance gives one member after the other a version. No check may count the one that is stopped.
func (s *scene) upgradeInMaintenance(version string) {
	s.requorum("maintenance", "dcs").Exits(s.t, 0)
	for _, h := range s.all {
		s.shell("systemctl stop etcd", h)
		s.installEtcd(h, version)
		s.awaitCheck("excuses "+h.name, func(c monitoredCheck) bool {
			return c.healthy() == 2 && c.MaintenanceUntil != "" && !c.has("quorum", "member_down")
		})
		s.shell("systemctl start etcd", h)
		s.awaitRedundancy()
	}
	s.requorum("maintenance", "dcs", "--end").Exits(s.t, 0)

	after := s.awaitRecovery()
	for _, m := range after.Members {
		if m.Version != version || after.MaintenanceUntil != "" {
			s.t.Errorf("all members must run %s, and the maintenance must be over:\n%s", version, after.output)
		}
	}
}

// otherThan returns the first host, or else the second.
func (s *scene) otherThan(h *debian) *debian {
	if h == s.all[0] {
		return s.all[1]
	}
	return s.all[0]
}

func (s *scene) installEtcd(h *debian, version string) {
	must(s.t, "install", etcdtest.Binary(s.t, "etcd", version), h.disk("root", "/opt/etcd"))
}

// startMonitor starts a loop of checks that watch the clients, and a faster one of checks that do not.
func (s *scene) startMonitor() {
	h := s.all[0]
	h.file(s.t, "/srv/monitor.sh", monitorScript, 0o644)
	h.file(s.t, "/etc/systemd/system/monitor@.service", fmt.Sprintf(monitorUnit, strings.Join(s3Login, " ")), 0o644)
	s.shell("mkdir /srv/checks; systemctl daemon-reload; systemctl enable --now monitor@0s monitor@30s", h)
	s.shell("touch /srv/failed", s.db.app)
}

func (s *scene) switchOver(to *debian) {
	until(s.t, to.name+" to lead", func() bool {
		if s.db.primary(s.t) == to {
			return true
		}
		_, _ = to.try(s.t, "patronictl", "-c", "/etc/patroni/config.yml", "switchover", "main", "--force",
			"--candidate", to.name) // it is repeated
		return false
	})
	s.awaitRedundancy()
}

// reboot moves the primary away from a host, stops its services, and switches it off and on.
func (s *scene) reboot(h *debian) {
	if h == s.db.primary(s.t) {
		s.switchOver(s.otherThan(h))
	}
	s.shell("systemctl stop patroni etcd", h)
	h.cut(s.t)
	if h != s.all[0] { // which has the monitor
		s.awaitCheck("warns of "+h.name, func(c monitoredCheck) bool {
			return c.code == 1 && c.healthy() == 2 && c.has("member_down") && c.isDegraded()
		})
	}
	boot(s.t, h)
	s.shell("install -d -o postgres /run/postgresql", h)
	s.awaitRecovery()
}

// awaitRedundancy waits until all members serve, and all nodes have the newest rows.
func (s *scene) awaitRedundancy() {
	for _, h := range s.all {
		s.serves(s.t, s.client(s.t, h.host))
	}
	s.db.awaitRows(s.t, 5)
	s.db.awaitCopies(s.t, s.db.ledger(s.t))
}

// awaitRecovery also waits for a check that has watched the clients, and misses no member and no node. So the checks
// that overlap a step have ended before the next one, whose failed rows would excuse them.
func (s *scene) awaitRecovery() monitoredCheck {
	s.awaitRedundancy()
	return s.awaitCheck("misses nothing", monitoredCheck.isWhole)
}

// A monitoredCheck is one run of [monitorScript].
type monitoredCheck struct {
	begun, ended int64
	code         int
	output       string

	Members []struct {
		Healthy bool
		Version string
	}
	Agents   []struct{ Degraded string }
	Problems []struct{ Name, Severity string }

	MaintenanceUntil string `json:"maintenance_until"`
}

func (c monitoredCheck) healthy() (n int) {
	for _, m := range c.Members {
		if m.Healthy {
			n++
		}
	}
	return n
}

// has reports whether the check has a problem with one of these names.
func (c monitoredCheck) has(names ...string) bool {
	return slices.ContainsFunc(c.Problems, func(p struct{ Name, Severity string }) bool {
		return slices.Contains(names, p.Name)
	})
}

// isDegraded reports whether Patroni was watched, and serves without all of its nodes.
func (c monitoredCheck) isDegraded() bool { return len(c.Agents) > 0 && c.Agents[0].Degraded != "" }

func (c monitoredCheck) isWhole() bool {
	return c.healthy() == 3 && len(c.Agents) > 0 && !c.has("quorum", "member_down", "agents")
}

// readChecks returns the checks that have begun at a time in milliseconds or later, in that order.
func (s *scene) readChecks(since int64) (all []monitoredCheck) {
	dir := s.all[0].disk("root", "/srv/checks")
	entries, err := os.ReadDir(dir)
	s.must(err)
	for _, e := range entries {
		var c monitoredCheck
		_, err := fmt.Sscanf(e.Name(), "%d-%d-%d-", &c.begun, &c.ended, &c.code)
		if s.must(err); c.begun < since {
			continue
		}

		output, err := os.ReadFile(filepath.Join(dir, e.Name()))
		s.must(err)
		c.output = string(output)
		if err := json.Unmarshal(output, &c); err != nil {
			s.t.Fatalf("the check %s has printed no JSON: %v\n%s%s", e.Name(), err, output, s.all[0].lastLog("monitor@*"))
		}
		all = append(all, c)
	}
	return all
}

// awaitCheck returns the first check that begins from now on, and matches. what describes it.
func (s *scene) awaitCheck(what string, matches func(monitoredCheck) bool) (found monitoredCheck) {
	now := time.Now().UnixMilli()
	until(s.t, "a check that "+what, func() bool {
		checks := s.readChecks(now)
		i := slices.IndexFunc(checks, matches)
		if i >= 0 {
			found = checks[i]
		}
		return i >= 0
	})
	return found
}

// offeredRestore matches a restore among the choices of a problem, or in its advice.
var offeredRestore = regexp.MustCompile(`"verb": *"restore"|\brestore dcs\b`)

// auditChecks compares all checks with the rows that the client could not write.
func (s *scene) auditChecks() {
	const insertTimeout = 5000 // of ledgerScript, in milliseconds
	failed, results := s.db.failed(s.t), map[string]int{}
	last := map[bool]string{} // by whether it has watched the clients
	for _, c := range s.readChecks(0) {
		results[fmt.Sprint("exit code ", c.code, " ", c.Problems)]++
		last[len(c.Agents) > 0] = c.output

		hasFailedMeanwhile := func(sent int64) bool { return sent >= c.begun-insertTimeout && sent <= c.ended }
		switch {
		case c.code > 3 || c.code == 2 && !slices.ContainsFunc(failed, hasFailedMeanwhile):
			s.t.Errorf("exit code %d while the client could write:\n%s", c.code, c.output)
		case offeredRestore.MatchString(c.output):
			s.t.Errorf("check offers a restore:\n%s", c.output)
		}
	}

	s.t.Logf("the client has failed to write %d rows", len(failed))
	for _, result := range slices.Sorted(maps.Keys(results)) {
		s.t.Logf("%4d checks with %s", results[result], result)
	}
	for _, m := range s.pager.Take() {
		s.t.Logf("serve has sent:\n%s", m.Text)
	}
	if s.t.Failed() {
		s.t.Logf("the last check without the clients:\n%s\nthe last check with them:\n%s", last[false], last[true])
	}
}
