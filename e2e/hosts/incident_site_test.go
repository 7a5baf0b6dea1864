package hosts

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/pager"
)

// A scene is the site of one incident. The person who is paged logs in on the first host.
type scene struct {
	*site
	t      *testing.T
	all    []*debian
	etcd   *clientv3.Client
	ledger []string // the keys whose writes were acknowledged
	pager  pager.Pager

	db       *database // nil without Patroni
	primary  *debian   // the node that must lead after the repair
	goneRows []int64   // the rows that only destroyed machines had
}

// s3Login is that of the site's own S3 server.
var s3Login = []string{"AWS_ACCESS_KEY_ID=incidents", "AWS_SECRET_ACCESS_KEY=incidents-secret",
	"AWS_EC2_METADATA_DISABLED=true"}

func newScene(t *testing.T, i incident) *scene {
	s := &scene{t: t}
	system := debianRoot
	if i.primary != "" {
		system = patroniRoot
	}
	s.site, s.all = newDebiansOf(t, system, cmp.Or(i.members, 3))
	if i.prepare != nil {
		i.prepare(s)
	}
	for _, h := range s.all {
		h.installUnit(t, s.all)
	}
	s.etcd = s.client(t, s.hosts...)
	s.serves(t, s.etcd)
	s.record("/app/early/")
	if i.primary != "" {
		s.primary = s.all[slices.IndexFunc(s.all, func(h *debian) bool { return h.name == i.primary })]
		s.db = s.newDatabase(t, s.all, s.primary)
	}

	key, err := os.ReadFile(filepath.Join(s.dir, "id_ed25519"))
	s.must(err)
	s.all[0].file(t, "/root/.ssh/id_ed25519", string(key), 0o600)
	s.trustHosts()
	s.installPackage()
	if !i.unconfigured {
		s.setUpBackups()
	}
	s.record("/app/late/")
	return s
}

// installPackage installs the package on all hosts. If make has built no package, the first host gets its main files.
func (s *scene) installPackage() {
	built := release(os.Getenv("REQUORUM_LAB_RELEASE"))
	if built == "" {
		installPackageFiles(s.t, s.all[0])
		return
	}
	for _, h := range s.all {
		built.install(s.t, h)
	}
}

func (s *scene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) trustHosts() {
	known := ""
	for _, h := range s.all {
		known += h.knownHost()
	}
	s.all[0].file(s.t, "/root/.ssh/known_hosts", known, 0o600)
}

// setUpBackups starts an S3 server at the desk, and runs init, which starts serve.
func (s *scene) setUpBackups() {
	s.startS3(s.t, "incidents-secret")
	s.requorum("init", "dcs", "--encrypt", "--store", s3Store).Exits(s.t, command.ExitOK, byService)
	// A drill or a backup that happens to be due in an outage has findings of its own.
	text := strings.NewReplacer("capture: 5s", "capture: 1s", " drill: ", " # drill: ", "@hourly", "@weekly").
		Replace(s.all[0].read(s.t, packagedConfig))
	s.must(os.WriteFile(s.all[0].disk("root", packagedConfig), []byte(text+"\n"+pager.Settings(s.startPager())), 0o600))
	s.reloadService()
}

// record writes keys, and adds them to the ledger.
func (s *scene) record(prefix string) {
	w := s.write(s.t, s.etcd, prefix)
	w.atLeast(s.t, 200)
	s.ledger = append(s.ledger, w.end()...)
}

// awaitCapture waits until serve has stored all writes so far.
func (s *scene) awaitCapture() {
	now := time.Now()
	until(s.t, "serve to store the last write", func() bool {
		var checked struct {
			Capture struct {
				Until time.Time `json:"stored_until"`
			}
		}
		s.requorum("check", "-o", "json").Decode(s.t, &checked)
		return checked.Capture.Until.After(now)
	})
}

// countLost returns the most keys of the ledger that a member lacks whose machine runs.
func (s *scene) countLost() (most int) {
	for _, h := range s.all {
		if !h.program.Running() {
			continue
		}
		has := map[string]bool{}
		for _, row := range s.rows(s.t, h.host) {
			has[row.Key] = true
		}
		most = max(most, len(slices.DeleteFunc(slices.Clone(s.ledger), func(key string) bool { return has[key] })))
	}
	return most
}

func (s *scene) shell(script string, hosts ...*debian) {
	s.t.Helper()
	for _, h := range hosts {
		h.exec(s.t, "sh", "-ec", script)
	}
}

// override gives the etcd of a host other settings, from its next start on.
func (s *scene) override(h *debian, settings ...string) {
	h.file(s.t, "/etc/default/etcd-more", strings.Join(settings, "\n")+"\n", 0o644)
	h.file(s.t, "/etc/systemd/system/etcd.service.d/more.conf",
		"[Service]\nEnvironmentFile=/etc/default/etcd-more\n", 0o644)
	h.exec(s.t, "systemctl", "daemon-reload")
}

// awaitCrashes waits until systemd has started the etcd of a host again several times.
func (s *scene) awaitCrashes(h *debian) {
	until(s.t, "etcd to crash on "+h.name, func() bool {
		restarts, _ := strconv.Atoi(h.unit(s.t, "etcd", "NRestarts"))
		return restarts >= 3
	})
}

// requorum runs a command on a terminal of the first host, and agrees to all its questions.
func (s *scene) requorum(args ...string) command.Result {
	return converse(s.t, s.all[0].login(s.t, s3Login...), func(string) bool { return true },
		append([]string{"/usr/bin/requorum"}, args...)...)
}
