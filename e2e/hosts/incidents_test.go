package hosts

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/internal/etcdtest/pager"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// An incident is one of the ordinary outages of etcd.
type incident struct {
	row          int // the number of the outage, which its variants share
	name         string
	members      int  // 0 means three
	unconfigured bool // requorum was never set up
	isInCI       bool // the others are in the tier nightly

	primary string // the host on which Patroni leads at first; "" means no Patroni

	prepare func(*scene) // before etcd's first start; can be nil
	happen  func(*scene)
	flags   []string     // of repair
	finish  func(*scene) // what the person does after the repair; can be nil

	alert pager.Outage
	cause string // a part of what repair must print
	check string // the same for check, or ""
	code  int    // of repair
	lines int    // the most that repair may print, without those about waits; 0 means 25
}

const (
	stopEtcd    = "systemctl stop --no-block etcd; systemctl kill -s KILL etcd || true; systemctl stop etcd"
	wipeEtcd    = stopEtcd + "; rm -r " + debianData + "/member"
	restartEtcd = "systemctl restart --no-block etcd"
)

var incidents = []incident{
	{row: 1, name: "member lost", isInCI: true, happen: (*scene).loseMember, cause: "h2 has lost its data",
		check: "try: requorum repair dcs", alert: noAlert},
	{row: 2, name: "member removed", happen: (*scene).removeMember, cause: "h2 was removed", check: "h2 was removed",
		alert: pager.Outage{Problem: "not_ready"}},
	{row: 3, name: "own cluster", happen: (*scene).reinstallAlone, cause: "h2 runs as a cluster of its own",
		check: "requorum repair dcs", alert: pager.Outage{Problem: "mixed_clusters"}},
	{row: 4, name: "bad page", isInCI: true, members: 1, happen: (*scene).damagePage, cause: "its database is damaged",
		check: "damaged", alert: quorumAlert},
	{row: 5, name: "bad page and never set up", members: 1, unconfigured: true, happen: (*scene).damagePage,
		cause: "its database is damaged"},
	{row: 6, name: "one disk left and never set up", unconfigured: true, isInCI: true, happen: (*scene).leaveOneDisk,
		cause: "the quorum is lost"},
	{row: 7, name: "all data lost", isInCI: true, happen: (*scene).loseAll, cause: "h1 has lost its data",
		check: "try: requorum repair dcs", alert: quorumAlert},
	{row: 8, name: "started empty", isInCI: true, happen: (*scene).startEmpty, cause: "empty",
		check: "requorum repair dcs", alert: emptyAlert},
	{row: 9, name: "two machines gone", happen: (*scene).destroyTwo, cause: "nothing answers on h2 and h3",
		code: command.ExitPartly, alert: goneAlert},
	{row: 10, name: "no space", isInCI: true, prepare: (*scene).lowerQuota, happen: (*scene).reachQuota,
		cause: "NOSPACE", check: "NOSPACE", alert: spaceAlert},
	{row: 11, name: "keys deleted", members: 1, isInCI: true, happen: (*scene).deleteKeys,
		cause: `deleted below "/app/`, check: "requorum repair dcs", alert: pager.Outage{Problem: "deletion"}},
	{row: 12, name: "addresses changed", happen: (*scene).changeAddresses, cause: "the addresses have changed",
		finish: (*scene).reloadService, alert: movedAlert},
	{row: 13, name: "peer certificate", prepare: (*scene).securePeers, happen: (*scene).expirePeers,
		cause: peerCertificate + ": the certificate of CN=peer expired", code: command.ExitError,
		alert: pager.Outage{Problem: "quorum", Left: []string{"certificate"}}},
	{row: 14, name: "disk full", members: 1, prepare: (*scene).shrinkDisk, happen: (*scene).fillDisk,
		cause: "the file system of " + debianData, code: command.ExitError, alert: noAlert},
	{row: 15, name: "unknown flag", members: 1, isInCI: true, happen: (*scene).addOldFlag,
		cause: "does not know --enable-v2", check: "does not know --enable-v2", code: command.ExitError,
		alert: quorumAlert},
	{row: 16, name: "slow disk", members: 1, happen: (*scene).slowDisk, cause: "the disk of h1 is slow",
		check: "the disk of h1 is slow", code: command.ExitError, alert: pager.Outage{Problem: "slow_disk"}},
}

// TestIncidents types `requorum repair` once in each outage, beside a loop of `check`, and compares every member with
// the ledger. Where only the operator can help, no run may begin. The service sends one message for the outage, and one
// for the recovery.
func TestIncidents(t *testing.T) {
	t.Parallel()
	all := slices.Concat(incidents, patroniIncidents)
	rows := make([]string, len(all))
	t.Cleanup(func() {
		t.Log("\n| outage | cause named | commands that repair ran | exit code | seconds | lost writes in etcd " +
			"| lost rows | seconds without rows |\n" + strings.Repeat("| --- ", 8) + "|\n" + strings.Join(rows, ""))
	})
	for n, i := range all {
		name := fmt.Sprintf("%02d %s", i.row, i.name)
		t.Run(name, func(t *testing.T) {
			if !i.isInCI {
				need.Tier(t, need.Nightly)
			}
			t.Parallel()
			rows[n] = "| " + name + " | " + i.play(t) + " |\n"
		})
	}
}

var remedy = regexp.MustCompile(`(?m)^Repair: ([\w-]+);`)

// play returns the cells of the incident in the table.
func (i incident) play(t *testing.T) string {
	s := newScene(t, i)
	i.happen(s)
	if i.check != "" {
		if r := s.requorum("check"); r.Code == command.ExitOK || !says(r, i.check) {
			t.Errorf("check must report %q: %s", i.check, r)
		}
	}
	page := s.pager.AwaitOutage(t, i.alert)
	if isUrgent := s.db != nil && i.alert.Problem == emptyAlert.Problem; isUrgent != strings.HasPrefix(page, "FIRST: ") {
		t.Errorf("a step that cannot wait must come first: %t, in:\n%s", isUrgent, page)
	}
	begun := time.Now()
	stopChecks := command.Loop(t, s.all[0].login(t, s3Login...), "/usr/bin/requorum", "check")
	r := s.requorum(append([]string{"repair"}, i.flags...)...)
	took := time.Since(begun)
	stopChecks()
	t.Log(r)
	if len(s.goneRows) > 0 && says(r, "of WAL that the primary lacks") { // the primary had registered a lost position
		i.code = command.ExitAgents
	}
	if r.Exits(t, i.code); !says(r, i.cause) || i.unconfigured && !says(r, "requorum init") {
		t.Errorf("repair must name %q, and init if there is no configuration: %s", i.cause, r)
	}
	if strings.Contains(r.Stdout+r.Stderr, "ignore_slots=") { // one more step is left to the person
		i.lines, i.alert.Left = cmp.Or(i.lines, 25)+4, append(slices.Clip(i.alert.Left), "agents")
	}
	i.checkWords(t, r)
	if i.finish != nil {
		i.finish(s)
	}
	var commands []string
	for _, found := range remedy.FindAllStringSubmatch(r.Stdout, -1) {
		commands = append(commands, found[1])
	}
	lost := "not counted"
	if i.code == command.ExitError {
		s.shell("test ! -e "+debianData+".requorum", s.all...)
	} else if lost = fmt.Sprintf("%d of %d", s.countLost(), len(s.ledger)); !strings.HasPrefix(lost, "0 ") {
		t.Errorf("%s acknowledged writes are lost", lost)
	}
	rows := "|"
	if s.db != nil {
		rows = s.auditRows(r)
	}
	if i.unconfigured || i.code == command.ExitError {
		s.pager.ExpectSilence(t, i.alert)
	} else {
		s.pager.AwaitRecovery(t, i.alert, s.alerts)
	}
	return fmt.Sprintf("%t | %s | %d | %.0f | %s | %s", says(r, i.cause), cmp.Or(strings.Join(commands, ", "), "none"),
		r.Code, took.Seconds(), lost, rows)
}

var (
	// waits matches the lines that only show what is waited for. Their number depends on the machine.
	waits = regexp.MustCompile(`(?m)^(Asking|  waiting for) .*\n(    \S.*\n)*`)
	// jargon matches the words of our own that need -v.
	jargon = regexp.MustCompile(
		`\b(line|baseline|anew|went back|agents?|verdict|ghosts?|survivor|witness)\b|ignore_slots[^=]`)
)

// checkWords checks that the output of repair is short and plain, as it appears on a terminal.
func (i incident) checkWords(t *testing.T, r command.Result) {
	text := waits.ReplaceAllString(r.Stdout+question.ReplaceAllString(r.Stderr, "$0\n"), "")
	if lines, most := strings.Count(text, "\n"), cmp.Or(i.lines, 25); lines > most {
		t.Errorf("repair prints %d lines, more than %d", lines, most)
	}
	if words := jargon.FindAllString(text, -1); words != nil {
		t.Errorf("repair uses the words %q", words)
	}
}

// says reports whether a command has printed a text, wherever its lines were broken.
func says(r command.Result, text string) bool {
	return strings.Contains(strings.Join(strings.Fields(r.Stdout), " "), text)
}

func (s *scene) loseMember() {
	s.shell(wipeEtcd+"; "+restartEtcd, s.all[1])
	s.awaitCrashes(s.all[1])
}

func (s *scene) removeMember() {
	status, err := s.etcd.Status(s.t.Context(), s.all[1].clientURL())
	s.must(err)
	first := s.client(s.t, s.hosts[0])
	until(s.t, "etcd to allow the removal", func() bool {
		_, err := first.MemberRemove(s.t.Context(), status.Header.MemberId)
		return err == nil
	})
	s.awaitCrashes(s.all[1])
}

func (s *scene) reinstallAlone() {
	h := s.all[1]
	s.override(h, "ETCD_INITIAL_CLUSTER="+h.name+"="+h.peerURL())
	s.shell(wipeEtcd+"; systemctl start etcd", h)
	s.serves(s.t, s.etcd)
}

// damagePage overwrites the pages of one key. Only the raft log has the last writes.
func (s *scene) damagePage() {
	h := s.all[0]
	s.shell("systemctl stop requorum", h)
	s.record("/app/last/")
	s.shell("systemctl stop etcd", h)
	zeroPages(s.t, h.disk("root", debianData, "member/snap/db"), s.ledger[100])
	s.shell(restartEtcd, h)
	s.awaitCrashes(h)
	s.shell("test ! -e "+packagedConfig+" || systemctl start requorum", h)
}

func (s *scene) leaveOneDisk() {
	s.serves(s.t, s.etcd) // so each member has every write
	s.shell(stopEtcd, s.all[0])
	s.shell(wipeEtcd, s.all[1:]...)
	s.requorum("-c", "/srv/dead.yaml", "init", "--store", "/srv/backups", "--unencrypted").
		Exits(s.t, command.ExitPartly, "3 members", "repair etcd")
}

func (s *scene) loseAll() {
	s.awaitCapture()
	s.shell(wipeEtcd, s.all...)
}

func (s *scene) startEmpty() {
	s.loseAll()
	s.shell(restartEtcd, s.all...)
	s.serves(s.t, s.etcd)
}

func (s *scene) destroyTwo() {
	s.requorum("repair", "--gone", "h2").Exits(s.t, command.ExitRefused, "h2 is not gone")
	s.all[1].cut(s.t)
	s.all[2].cut(s.t)
}

func (s *scene) lowerQuota() {
	for _, h := range s.all {
		s.override(h, "ETCD_QUOTA_BACKEND_BYTES=8000000")
	}
}

func (s *scene) reachQuota() {
	until(s.t, "the alarm", func() bool {
		_, err := s.etcd.Put(s.t.Context(), "/large", strings.Repeat("x", 500_000))
		return errors.Is(err, rpctypes.ErrNoSpace)
	})
}

func (s *scene) deleteKeys() {
	_, err := s.etcd.Delete(s.t.Context(), "/app/", clientv3.WithPrefix())
	s.must(err)
	s.awaitCapture()
}

// changeAddresses moves every host, and corrects the settings of etcd and the configuration.
func (s *scene) changeAddresses() {
	s.shell(stopEtcd, s.all...)
	for n, h := range s.all {
		old := h.addr
		h.addr = network + strconv.Itoa(n+51)
		ip(s.t, "-n", h.ns, "address", "delete", old+"/24", "dev", "eth0")
		ip(s.t, "-n", h.ns, "address", "add", h.addr+"/24", "dev", "eth0")
		edit := "sed -i s/" + old + "/" + h.addr + "/g "
		s.shell(edit+"/etc/default/etcd", s.all...)
		s.shell(edit+packagedConfig, s.all[0])
	}
	s.trustHosts()
	s.shell(restartEtcd, s.all...)
}

const peerCertificate = "/etc/etcd/peer.pem"

func (s *scene) securePeers() {
	s.issuePeers(time.Now().Add(24 * time.Hour))
	var initial []string
	for _, h := range s.all {
		initial = append(initial, h.name+"=https://"+h.addr+":2380")
	}
	for _, h := range s.all {
		url := "https://" + h.addr + ":2380"
		s.override(h, "ETCD_LISTEN_PEER_URLS="+url, "ETCD_INITIAL_ADVERTISE_PEER_URLS="+url,
			"ETCD_INITIAL_CLUSTER="+strings.Join(initial, ","), "ETCD_PEER_CERT_FILE="+peerCertificate,
			"ETCD_PEER_KEY_FILE=/etc/etcd/peer.key", "ETCD_PEER_TRUSTED_CA_FILE="+peerCertificate)
	}
}

// issuePeers gives all hosts one certificate, which signs itself.
func (s *scene) issuePeers(expires time.Time) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	s.must(err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "peer"}, NotBefore: expires.AddDate(-1, 0, 0),
		NotAfter: expires}
	for _, h := range s.all {
		template.IPAddresses = append(template.IPAddresses, net.ParseIP(h.addr))
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	s.must(err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	s.must(err)
	for _, h := range s.all {
		h.file(s.t, peerCertificate, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})), 0o644)
		h.file(s.t, "/etc/etcd/peer.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})), 0o644)
	}
}

func (s *scene) expirePeers() {
	if r := s.requorum("check"); !says(r, "the peer certificate of h2 expires") {
		s.t.Errorf("check does not warn a day before: %s", r)
	}
	s.issuePeers(time.Now().Add(-time.Hour))
	s.shell(stopEtcd+"; "+restartEtcd, s.all...)
}

// shrinkDisk leaves just enough space for a restore, which init checks.
func (s *scene) shrinkDisk() {
	s.shell("mkdir "+debianData+"; mount -t tmpfs -o size=400m none "+debianData, s.all...)
}

func (s *scene) fillDisk() {
	s.shell("head -c 400M /dev/zero >"+debianData+"/debug.log || true", s.all...)
}

func (s *scene) addOldFlag() {
	s.override(s.all[0], "DAEMON_ARGS=--enable-v2=true")
	s.shell(restartEtcd, s.all[0])
	s.awaitCrashes(s.all[0])
}

// slowDisk delays each fsync of etcd by two seconds, while clients write.
func (s *scene) slowDisk() {
	need.Programs(s.t, "strace")
	for pid := range strings.FieldsSeq(must(s.t, "ip", "netns", "pids", s.all[0].ns)) {
		if name, _ := os.ReadFile("/proc/" + pid + "/comm"); string(name) == "etcd\n" {
			etcdtest.NewProgram(s.t, filepath.Join(s.dir, "strace.log")).Start(s.t, "strace", "-f", "-p", pid,
				"-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=2s")
		}
	}
	s.write(s.t, s.etcd, "/slow/")
	until(s.t, "several slow fsyncs", func() bool {
		log, _ := os.ReadFile(filepath.Join(s.dir, "strace.log"))
		return bytes.Count(log, []byte("DELAYED")) >= 10
	})
	s.shell("systemctl restart requorum", s.all[0]) // it measures disks at its start, and then every ten minutes
}

// Without a configuration and without a data dir, a snapshot of etcdctl names the members and has the keys.
func TestRepairFromSnapshot(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	s := newScene(t, incident{members: 1, unconfigured: true})
	s.shell("/usr/local/bin/etcdctl --endpoints "+s.all[0].clientURL()+" snapshot save /srv/saved.db; "+stopEtcd, s.all...)
	s.requorum("repair", "--data-dir", debianData).Exits(t, command.ExitOK, "etcd is started on h1")
	s.shell(wipeEtcd, s.all...)
	s.shell("rm -r /var/lib/requorum/repair", s.all...)
	s.requorum("repair").Exits(t, command.ExitUsage, "--from file:PATH")
	s.requorum("repair", "--from", "file:/srv/saved.db", "--plan").Exits(t, command.ExitOK, "was not changed")
	s.requorum("repair", "--from", "file:/srv/saved.db").Exits(t, command.ExitOK)
	if lost := s.countLost(); lost > 0 {
		t.Errorf("%d writes are lost", lost)
	}
}
