package hosts

import (
	"fmt"
	"os"
	"path/filepath"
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
  requorum check -v --wait $1 >/srv/output-$1 2>&1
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

	t.Log("===== a switchover")
	s.switchOver(s.all[2])
	t.Log("===== a rolling restart")
	for _, h := range s.all {
		s.shell("systemctl restart etcd", h)
		s.awaitRedundancy()
	}
	t.Log("===== an upgrade of etcd")
	s.requorum("maintenance").Exits(t, 0)
	for _, h := range s.all {
		s.shell("systemctl stop etcd", h)
		s.installEtcd(h, etcdtest.V36)
		s.awaitCheck(0, "2 of 3 members healthy", "in maintenance")
		s.shell("systemctl start etcd", h)
		s.awaitRedundancy()
	}
	s.requorum("maintenance", "--end").Exits(t, 0)
	t.Log("===== a reinstalled replica")
	s.shell("systemctl stop patroni; rm -r /var/lib/postgresql/15/main", s.all[1])
	s.awaitCheck(1, "a replica is down")
	s.shell("systemctl start patroni", s.all[1])
	s.awaitRedundancy()
	for _, h := range s.all {
		t.Log("===== a reboot of", h.name)
		s.reboot(h)
	}

	s.shell("systemctl stop monitor@0s monitor@30s", s.all[0])
	s.auditChecks()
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
	s.primary = to
	s.awaitRedundancy()
}

// reboot moves the primary away from a host, stops its services, and switches it off and on.
func (s *scene) reboot(h *debian) {
	if h == s.primary {
		s.switchOver(s.all[0])
	}
	s.shell("systemctl stop patroni etcd", h)
	h.cut(s.t)
	if h != s.all[0] { // which has the monitor
		s.awaitCheck(1, "2 of 3 members healthy", "a replica is down")
	}
	boot(s.t, h)
	s.shell("install -d -o postgres /run/postgresql", h)
	s.awaitRedundancy()
}

// awaitRedundancy waits until all members serve, and all nodes have the newest rows.
func (s *scene) awaitRedundancy() {
	for _, h := range s.all {
		s.serves(s.t, s.client(s.t, h.host))
	}
	s.db.awaitRows(s.t, 5)
	s.db.awaitCopies(s.t, s.db.ledger(s.t))
}

// A monitoredCheck is one run of [monitorScript].
type monitoredCheck struct {
	begun, ended int64
	code         int
	output       string
}

func (s *scene) readChecks() (all []monitoredCheck) {
	dir := s.all[0].disk("root", "/srv/checks")
	entries, err := os.ReadDir(dir)
	s.must(err)
	for _, e := range entries {
		var c monitoredCheck
		_, err := fmt.Sscanf(e.Name(), "%d-%d-%d-", &c.begun, &c.ended, &c.code)
		s.must(err)
		output, err := os.ReadFile(filepath.Join(dir, e.Name()))
		s.must(err)
		c.output = string(output)
		all = append(all, c)
	}
	return all
}

// awaitCheck waits for a check that begins from now on, and has an exit code and some words.
func (s *scene) awaitCheck(code int, words ...string) {
	now := time.Now().UnixMilli()
	isAwaited := func(c monitoredCheck) bool {
		lacks := func(word string) bool { return !strings.Contains(c.output, word) }
		return c.begun >= now && c.code == code && !slices.ContainsFunc(words, lacks)
	}
	until(s.t, fmt.Sprintf("a check with the exit code %d and %q", code, words), func() bool {
		return slices.ContainsFunc(s.readChecks(), isAwaited)
	})
}

// auditChecks compares all checks with the rows that the client could not write.
func (s *scene) auditChecks() {
	const insertTimeout = 5000 // of ledgerScript, in milliseconds
	failed, codes := s.db.failed(s.t), map[int]int{}
	for _, c := range s.readChecks() {
		codes[c.code]++
		hasFailedMeanwhile := func(sent int64) bool { return sent >= c.begun-insertTimeout && sent <= c.ended }
		if c.code > 3 || c.code == 2 && !slices.ContainsFunc(failed, hasFailedMeanwhile) {
			s.t.Errorf("exit code %d while the client could write:\n%s", c.code, c.output)
		}
		if strings.Contains(c.output, "restore dcs") {
			s.t.Errorf("check offers a restore:\n%s", c.output)
		}
	}
	s.t.Logf("the numbers of checks by their exit codes: %v; the client has failed to write %d rows", codes, len(failed))
}
