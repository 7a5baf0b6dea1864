package hosts

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// A failedStart is a way in which the etcd of the last host crashes on start. Each is from a public report.
type failedStart struct {
	name, report string
	members      int // 0 means three
	isInCI       bool

	unit   string // the lines of the unit that differ from etcdUnit
	happen func(*scene, *debian)

	fatal  string // a part of what etcd writes
	cause  string // a part of what repair must print; "" means fatal
	remedy string // the command that repair must run, or ""
	repair string // how repair announces it; "" means by its name
	mend   string // or else the script of a person, after which a second repair must succeed
}

const (
	onFailure = "Restart=on-failure\nRestartSec=30"
	never     = "Restart=no"
	// givesUp lets systemd reach its limit of starts.
	givesUp    = "Restart=on-failure\nRestartSec=10ms"
	dropWrong  = "rm /etc/systemd/system/etcd.service.d/wrong.conf; systemctl daemon-reload"
	debianDB   = debianData + "/member/snap/db"
	debianLogs = debianData + "/member/wal"
)

var failedStarts = []failedStart{
	{name: "reverted to a VM snapshot", report: "etcd#15699", isInCI: true, unit: onFailure, happen: (*scene).revertDisk,
		fatal: "panic: tocommit(", remedy: "replace-member"},
	{name: "old database and all stopped", report: "etcd#11949", unit: "Type=simple\n" + never,
		happen: func(s *scene, h *debian) { s.revertDatabase(h); s.shell(stopEtcd, s.all...) },
		fatal:  "failed to recover v3 backend", remedy: "replace-member"},
	{name: "old database of the only member", report: "etcd#14569", members: 1, happen: (*scene).revertDatabase,
		fatal: "failed to recover v3 backend", remedy: "restore", repair: "restore the data, and start etcd."},
	{name: "bad record in the log", report: "etcd#11220", happen: (*scene).damageLog, fatal: "crc mismatch",
		remedy: "replace-member"},
	{name: "file of the log is missing", report: "etcd#14252", unit: givesUp, fatal: "wal: file not found",
		happen: failAfter("cd " + debianLogs + "; mv *.wal 0000000000000001-00000000000fffff.wal"),
		cause:  "h3 must not start", remedy: "replace-member"},
	{name: "root owns the database", report: "etcd#12522", members: 1, isInCI: true, unit: givesUp,
		happen: failAfter("chown root: " + debianDB), fatal: "permission denied", cause: "chown -R",
		mend: "chown -R etcd: " + debianData + "/member"},
	{name: "port is taken", report: "etcd#13005", members: 1, unit: never, happen: (*scene).takePort,
		fatal: "address already in use", cause: ":2380 is taken by process", mend: "systemctl stop other"},
	{name: "address is gone", report: "autobase#854", members: 1, unit: givesUp, mend: dropWrong,
		happen: failWith("Environment=ETCD_LISTEN_METRICS_URLS=http://192.0.2.1:2381"),
		fatal:  "cannot assign requested address"},
	{name: "empty key", report: "etcd#16021", members: 1, unit: never, happen: (*scene).emptyKey,
		fatal: "failed to find any PEM data in key input", cause: "peer.key holds no PEM data", mend: dropWrong},
	{name: "older program", report: "kubernetes#54027", members: 1, unit: onFailure, happen: (*scene).downgrade,
		fatal: "server version is lower than determined cluster version", mend: dropWrong + "; systemctl stop etcd"},
	{name: "out of memory", report: "etcd#2471", members: 1, unit: never, happen: failWith("LimitAS=2G"),
		fatal: "cannot allocate memory", mend: dropWrong},
}

// TestFailedStarts types `requorum repair` once. etcd is healthy afterwards, or the cause is named, and no data dir was
// touched.
func TestFailedStarts(t *testing.T) {
	t.Parallel()
	table := "| start | report | etcd writes | remedy | exit code | seconds |\n" + strings.Repeat("| --- ", 6) + "|\n"
	for _, f := range failedStarts {
		t.Run(f.name, func(t *testing.T) {
			if !f.isInCI {
				need.Tier(t, need.Nightly)
			}
			code, took := f.play(t)
			table += fmt.Sprintf("| %s | %s | %s | %s | %d | %.0f |\n", f.name, f.report, f.fatal,
				cmp.Or(f.remedy, "by hand"), code, took.Seconds())
		})
	}
	t.Log("\n" + table)
}

func (f failedStart) play(t *testing.T) (code int, took time.Duration) {
	s := newScene(t, incident{members: f.members, prepare: func(s *scene) {
		for _, h := range s.all {
			s.override(h, "ETCD_SNAPSHOT_COUNT=100")
			s.changeUnit(h, "unit", f.unit)
		}
	}})
	h := s.all[len(s.all)-1]
	f.happen(s, h)
	begun := time.Now()
	r := s.requorum("repair", "--yes")
	took = time.Since(begun)
	t.Log(r)
	if log := h.exec(t, "journalctl", "--unit=etcd", "--all"); !strings.Contains(log, f.fatal) {
		t.Errorf("etcd has not written %q:\n%s", f.fatal, h.lastLog("etcd"))
	}
	if !says(r, cmp.Or(f.cause, f.fatal)) || says(r, "goroutine") || says(r, `"level"`) || says(r, "Is it true") {
		t.Errorf("repair must name %q, without a stack, JSON or a question", cmp.Or(f.cause, f.fatal))
	}
	if f.mend == "" {
		r.Exits(t, command.ExitOK, "Repair: "+cmp.Or(f.repair, f.remedy+";"))
	} else {
		r.Exits(t, command.ExitError)
		s.awaitFailedStart(h) // systemd may still be trying, and would start the mended etcd before repair does
		s.shell("test ! -e "+debianData+".requorum; "+f.mend, h)
		s.requorum("repair").Exits(t, command.ExitOK, "etcd is started on "+h.name)
	}
	if lost := s.countLost(); lost > 0 {
		t.Errorf("%d acknowledged writes are lost", lost)
	}
	return r.Code, took
}

// After a start has failed on the data, check advises no further one.
func TestCheckAfterFailedStart(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	s := newScene(t, incident{})
	h := s.all[2]
	s.changeUnit(h, "unit", never)
	s.revertDisk(h)
	s.startAndFail(h)
	if r := s.requorum("check"); !says(r, "panic: tocommit(") || !says(r, "do not start it") || says(r, "is intact") {
		t.Errorf("check must name the panic, and advise no start: %s", r)
	}
}

// A start that fails for its machine has repaired nothing, although the others serve. check then shows etcd's words.
func TestFailedStartBesideAQuorum(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	const fatal = "cannot assign requested address"
	s := newScene(t, incident{})
	s.shell(stopEtcd, s.all[2])
	s.changeUnit(s.all[2], "wrong", never+"\nEnvironment=ETCD_LISTEN_METRICS_URLS=http://192.0.2.1:2381")
	for _, r := range []command.Result{s.requorum("repair", "--yes").Exits(t, command.ExitError), s.requorum("check")} {
		if !says(r, fatal) {
			t.Errorf("etcd's last words are missing: %s", r)
		}
	}

	must(t, "cp", etcdtest.Binary(t, "etcd", etcdtest.V35), s.all[2].disk("root", "/opt/etcd"))
	s.changeUnit(s.all[2], "wrong", "ExecStart=\nExecStart=/opt/etcd")
	if r := s.requorum("repair", "--yes"); !says(r, "its program is etcd 3.5") || says(r, "Repair:") {
		t.Errorf("an older program must not be started, because it can end the others: %s", r)
	}
}

// changeUnit writes a drop-in for etcd.
func (s *scene) changeUnit(h *debian, name, lines string) {
	h.file(s.t, "/etc/systemd/system/etcd.service.d/"+name+".conf", "[Service]\n"+lines+"\n", 0o644)
	h.exec(s.t, "systemctl", "daemon-reload")
}

func (s *scene) startAndFail(h *debian) {
	s.shell("systemctl reset-failed etcd; systemctl start --no-block etcd", h)
	s.awaitFailedStart(h)
}

// awaitFailedStart returns when systemd has given up, or waits for long before the next start.
func (s *scene) awaitFailedStart(h *debian) {
	until(s.t, "the start to fail", func() bool {
		state := h.unit(s.t, "etcd", "SubState")
		return state == "failed" || state == "auto-restart" && h.unit(s.t, "etcd", "RestartUSec") != "10ms"
	})
}

// failAfter runs a script while etcd is stopped, and starts it.
func failAfter(script string) func(*scene, *debian) {
	return func(s *scene, h *debian) {
		s.shell(stopEtcd+"; "+script, h)
		s.startAndFail(h)
	}
}

// failWith stops etcd, and gives its unit further lines. Only repair starts it.
func failWith(lines string) func(*scene, *debian) {
	return func(s *scene, h *debian) {
		s.shell(stopEtcd, h)
		s.changeUnit(h, "wrong", lines)
	}
}

// revert puts an older copy of a path back, after further writes. etcd stays stopped.
func (s *scene) revert(h *debian, path string) {
	s.shell(stopEtcd+"; cp -a --sparse=always "+path+" /srv/old; systemctl start etcd", h)
	s.serves(s.t, s.etcd)
	s.shell("systemctl stop requorum", s.all[0]) // so only the raft logs have the last writes
	s.record("/app/last/")
	s.serves(s.t, s.etcd)
	s.shell(stopEtcd+"; rm -r "+path+"; mv /srv/old "+path, h)
}

func (s *scene) revertDisk(h *debian) { s.revert(h, debianData+"/member") }

func (s *scene) revertDatabase(h *debian) { s.revert(h, debianDB) }

func (s *scene) damageLog(h *debian) {
	s.shell(stopEtcd, h)
	logs, err := filepath.Glob(h.disk("root", debianLogs, "*.wal"))
	s.must(err)
	log, err := os.ReadFile(logs[0])
	s.must(err)
	log[bytes.Index(log, []byte(s.ledger[100]))]++
	s.must(os.WriteFile(logs[0], log, 0o600))
	s.shell(restartEtcd, h)
	s.awaitCrashes(h)
}

func (s *scene) takePort(h *debian) {
	failAfter("systemd-run --unit=other systemd-socket-activate --accept --listen="+h.addr+":2380 true; "+
		"for i in $(seq 100); do ss -ltn | grep -q :2380 && break; sleep 0.1; done")(s, h)
}

func (s *scene) emptyKey(h *debian) {
	s.issuePeers(time.Now().Add(24 * time.Hour))
	h.file(s.t, "/etc/etcd/peer.key", "", 0o644)
	failWith("Environment=ETCD_LISTEN_METRICS_URLS=https://127.0.0.1:2381 ETCD_CERT_FILE="+peerCertificate+
		" ETCD_KEY_FILE=/etc/etcd/peer.key")(s, h)
	s.startAndFail(h)
}

func (s *scene) downgrade(h *debian) {
	program, err := os.ReadFile(etcdtest.Binary(s.t, "etcd", etcdtest.V35))
	s.must(err)
	h.file(s.t, "/opt/etcd", string(program), 0o755)
	failWith("ExecStart=\nExecStart=/opt/etcd $DAEMON_ARGS")(s, h)
}
