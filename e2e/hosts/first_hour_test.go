package hosts

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
)

const (
	// firstHour is the longest time from the installation of the package to a proven backup.
	firstHour      = 2 * time.Minute
	packagedConfig = "/etc/requorum/requorum.yaml"
)

// The first hour works with the program, the unit and the script of the package. TestReleaseFirstHour uses the package.
func TestFirstHour(t *testing.T) {
	t.Parallel()
	runFirstHour(t, installPackageFiles)
}

// installPackageFiles installs what the package has, and returns the output of its script.
func installPackageFiles(t *testing.T, h *debian) string {
	must(t, "install", requorum, h.disk("root", "/usr/bin/requorum"))
	must(t, "cp", "-r", "../../deploy/systemd/.", h.disk("root", "/usr/lib/systemd/system"))
	must(t, "cp", "../../deploy/debian/postinst", h.disk("root", "/root"))
	return h.exec(t, "sh", "-c", "mkdir /etc/requorum && sh /root/postinst configure")
}

// runFirstHour checks that on a fresh Debian, install and one command lead to a proven backup and to a configuration
// with all members, which run as systemd units. It returns the host, on which the service continues with what root has
// created.
func runFirstHour(t *testing.T, install func(*testing.T, *debian) (output string)) *debian {
	s, hosts := newDebians(t, 3)
	for _, h := range hosts {
		h.installUnit(t, hosts)
	}
	client := s.client(t, s.hosts...)
	s.serves(t, client)
	etcdtest.MustFill(t, client, etcdtest.FillOptions{Keys: 500})
	h := hosts[0]
	s.letLogIn(t, h, hosts[1:]...)

	begun := time.Now()
	if out := install(t, h); !strings.Contains(out, "sudo requorum init") {
		t.Errorf("the installation does not name the next step:\n%s", out)
	}
	// A process of systemd sees the names of cgroups as root does after a login.
	login := []string{"systemd-run", "--quiet", "--wait", "--pipe", "--setenv=HOME=/root"}
	initialized := h.exec(t, append(login, "requorum", "init", "dcs", "--store", "/srv/backups", "--encrypt")...)
	took := time.Since(begun)
	t.Logf("%.1f s\n%s\n%s", took.Seconds(), initialized, h.read(t, packagedConfig))
	if took > firstHour {
		t.Errorf("from the installation to the first backup it took %s, want less than %s", took, firstHour)
	}
	configuration := h.read(t, packagedConfig)
	for _, want := range []string{
		"\n    members:\n", "host: ssh://root@" + hosts[1].addr, "host: ssh://root@" + hosts[2].addr,
		"service: {systemd: etcd}",
	} {
		if !strings.Contains(configuration, want) {
			t.Errorf("the configuration lacks %q", want)
		}
	}
	h.exec(t, "requorum", "restore", "dcs", "--plan", "--replace-healthy", "dcs")
	for _, want := range []string{byService, "Copy /etc/requorum/requorum.key"} {
		if !strings.Contains(initialized, want) {
			t.Errorf("init does not say %q", want)
		}
	}
	if strings.Contains(initialized, "warning") {
		t.Error("init warns about an ordinary cluster")
	}
	if _, err := os.Stat(h.disk("root", "srv", "backups", "dcs")); err != nil {
		t.Error(err)
	}

	h.exec(t, "systemctl", "is-active", "requorum")
	h.exec(t, "runuser", "-u", "requorum", "--", "requorum", "backup", "dcs")
	h.exec(t, "requorum", "verify", "dcs")

	// What init cannot see is a comment with the reason, and not a fact.
	h.file(t, "/root/.ssh/known_hosts", hosts[1].knownHost(), 0o600)
	h.exec(t, append(login, "requorum", "-c", "/srv/partly.yaml", "init", "dcs", "--store", "/srv/partly",
		"--unencrypted")...)
	partly := h.read(t, "/srv/partly.yaml")
	for _, want := range []string{"\n    # members:\n", "host key", "\n    #     data_dir: ?\n"} {
		if !strings.Contains(partly, want) {
			t.Errorf("with a host that has no known key, the configuration lacks %q:\n%s", want, partly)
		}
	}

	// The same command completes the file when the host answers, and the file then works on another member.
	s.letLogIn(t, h, hosts[1:]...)
	h.file(t, "/srv/partly.yaml", partly+"# a comment of the user\n", 0o600)
	h.typeIn(t, `init="requorum -c /srv/partly.yaml init dcs --unencrypted --store"
$init /srv/other || echo code $?
$init /srv/partly
tail -n 1 /srv/partly.yaml`, "--store asks for something else", "code 2", "wrote /srv/partly.yaml",
		"a comment of the user")
	must(t, "cp", "-a", h.disk("root", "/srv")+"/.", hosts[1].disk("root", "/srv"))
	must(t, "install", requorum, hosts[1].disk("root", "/usr/bin/requorum"))
	s.letLogIn(t, hosts[1], hosts...)
	hosts[1].typeIn(t, "requorum -c /srv/partly.yaml restore dcs --plan --replace-healthy dcs")
	return h
}
