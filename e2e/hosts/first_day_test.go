package hosts

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

const (
	s3Address = deskAddr + ":9000"
	s3Store   = "s3://backups?endpoint=http://" + s3Address
	byService = "the service has taken this backup"
)

// startS3 starts an S3 server at the desk, with the access key "incidents" and the bucket "backups".
func (s *site) startS3(t *testing.T, secret string) *etcdtest.Program {
	data := filepath.Join(s.dir, "s3")
	must(t, "mkdir", "-p", filepath.Join(data, "backups"))
	server := etcdtest.NewProgram(t, data+"-"+secret+".log")
	server.Start(t, "ip", "netns", "exec", s.desk, etcdtest.Binary(t, "versitygw", etcdtest.VersityGW), "-q",
		"--port", s3Address, "--access", "incidents", "--secret", secret, "posix", data)
	until(t, "the S3 server", func() bool {
		conn, err := s.dial(t.Context(), s3Address)
		return err == nil && conn.Close() == nil
	})
	return server
}

// letLogIn gives root on a host an SSH key for the others.
func (s *site) letLogIn(t *testing.T, h *debian, others ...*debian) {
	known := ""
	for _, other := range others {
		known += other.knownHost()
	}
	h.file(t, "/root/.ssh/id_ed25519", must(t, "cat", filepath.Join(s.dir, "id_ed25519")), 0o600)
	h.file(t, "/root/.ssh/known_hosts", known, 0o600)
}

// installWithoutCloud installs the files of the package, with a service that asks no metadata server for credentials.
func installWithoutCloud(t *testing.T, h *debian) {
	installPackageFiles(t, h)
	h.file(t, "/etc/requorum/environment", "AWS_EC2_METADATA_DISABLED=true\n", 0o600)
}

// typeIn runs commands as root after a login, and fails the test unless all succeed and their output has each of want.
func (h *debian) typeIn(t *testing.T, script string, want ...string) string {
	t.Helper()
	h.file(t, "/root/typed", script, 0o600)
	h.exec(t, "rm", "-f", "/root/shown", "/root/ended")
	h.exec(t, "systemd-run", "--quiet", "--setenv=HOME=/root", "--setenv=AWS_EC2_METADATA_DISABLED=true",
		"--setenv=TERM=dumb", "--working-directory=/root", "sh", "-c", "bash -e typed >shown 2>&1; echo $$? >ended")
	until(t, "the commands on "+h.name, func() bool { return h.read(t, "/root/ended") != "" })
	shown := strings.ReplaceAll(h.read(t, "/root/shown"), "\r", "")
	t.Log(shown)
	if code := h.read(t, "/root/ended"); code != "0\n" {
		t.Fatalf("exit code %sof\n%s\n%s", code, script, h.lastLog("requorum"))
	}
	for _, text := range want {
		if !strings.Contains(shown, text) && !strings.Contains(strings.Join(strings.Fields(shown), " "), text) {
			t.Errorf("the output lacks %q", text)
		}
	}
	return shown
}

// follow runs the commands of a page in docs/setup on a terminal, answers yes, and expects the output that the page
// shows. replace has pairs of the page's names and those of the site.
func (h *debian) follow(t *testing.T, page string, replace ...string) string {
	t.Helper()
	script, want := "", []string{}
	blocks := regexp.MustCompile("(?ms)^```(sh|text)\n(.*?)^```$")
	for _, block := range blocks.FindAllStringSubmatch(must(t, "cat", "../../docs/setup/"+page), -1) {
		switch {
		case block[1] == "sh":
			script += block[2]
		case strings.Contains(block[2], "\n…\n"):
			want = append(want, strings.Split(strings.ReplaceAll(block[2], "…\n", ""), "\n")...)
		}
	}
	h.file(t, "/root/page", strings.NewReplacer(replace...).Replace(script), 0o600)
	return h.typeIn(t, `printf 'yes\nyes\n' | script -qec 'bash -e page' /dev/null`, want...)
}

// With a bucket and an etcd whose TLS files only etcd may read, init ends with a backup of the service. The service
// follows a new authority, new certificates and a new secret without a reload.
func TestFirstDay(t *testing.T) {
	t.Parallel()
	s, hosts := newDebians(t, 1)
	h := hosts[0]
	issue := func() {
		certs := etcdtest.NewCerts(t, t.TempDir())
		for name, file := range map[string]string{"ca.crt": certs.CA, "server.crt": certs.Server.Cert,
			"server.key": certs.Server.Key, "client.crt": certs.Client.Cert, "client.key": certs.Client.Key} {
			h.file(t, "/etc/etcd/"+name, must(t, "cat", file), 0o600)
		}
		h.exec(t, "sh", "-ec", "chown -R etcd: /etc/etcd; chmod 700 /etc/etcd")
	}
	issue()
	h.file(t, "/etc/systemd/system/etcd.service.d/tls.conf", "[Service]\nEnvironmentFile=/etc/default/tls\n", 0o644)
	h.file(t, "/etc/default/tls", `ETCD_LISTEN_CLIENT_URLS=https://127.0.0.1:2379
ETCD_ADVERTISE_CLIENT_URLS=https://127.0.0.1:2379
ETCD_CERT_FILE=/etc/etcd/server.crt
ETCD_KEY_FILE=/etc/etcd/server.key
ETCD_TRUSTED_CA_FILE=/etc/etcd/ca.crt
ETCD_CLIENT_CERT_AUTH=true
`, 0o644)
	h.installUnit(t, hosts)
	h.exec(t, "systemctl", "start", "etcd")
	server := s.startS3(t, "first-secret")
	installWithoutCloud(t, h)
	modes := func() string { return h.exec(t, "sh", "-c", "stat -c '%n %U %G %a' /etc/etcd /etc/etcd/*") }
	before := modes()

	const login = "export AWS_ACCESS_KEY_ID=incidents AWS_SECRET_ACCESS_KEY=first-secret\n"
	const initialize = "requorum init dcs --encrypt --store '" + s3Store + "'"
	h.typeIn(t, login+initialize+"\n! grep -rq first-secret /etc/requorum && test ! -e /etc/requorum/copies",
		"from AWS_SECRET_ACCESS_KEY", "/etc/etcd/client.key", "give --share-secrets", "dcs: took backup b")
	if state := h.unit(t, "requorum", "ActiveState"); state != "inactive" {
		t.Errorf("without its secrets, the service is %s", state)
	}

	// A service that does not start, or whose backup fails, is not left enabled.
	const blocked = "/etc/systemd/system/requorum.service.d/blocked.conf"
	h.file(t, blocked, "[Service]\nInaccessiblePaths=/etc/requorum/requorum-main.secret\n", 0o644)
	const fail = "requorum init dcs --share-secrets || echo code $?; systemctl is-enabled requorum || true"
	h.typeIn(t, login+fail, "the service has failed", "code 3", "disabled")
	h.file(t, blocked, "[Service]\nReadOnlyPaths=/var/lib/requorum/spool\n", 0o644)
	h.typeIn(t, "systemctl daemon-reload; "+fail, "snapshot of dcs failed", "code 3", "disabled")
	h.exec(t, "sh", "-ec", "rm "+blocked+"; systemctl daemon-reload")

	h.file(t, "/root/cluster.key", "a file of the control plane", 0o600)
	h.exec(t, "sed", "-i", "s|^    members:|    files: [/root/cluster.key]\\n&|", packagedConfig)
	h.typeIn(t, initialize+" --share-secrets", "/root/cluster.key (clusters.dcs.files)", byService)
	h.typeIn(t, "requorum -o json show dcs | tr -d ' \\n'", `"files":["/root/cluster.key"]`)
	h.typeIn(t, "systemctl is-enabled requorum; requorum verify dcs; id -Gn requorum", "enabled\n", "\nrequorum\n")
	if after := modes(); after != before {
		t.Errorf("etcd's files were\n%sand are\n%s", before, after)
	}
	if copied := h.exec(t, "ls", "/etc/requorum/copies/etc/etcd"); copied != "ca.crt\nclient.crt\nclient.key\n" {
		t.Errorf("the service has copies of\n%s", copied)
	}

	// A store whose credentials only the shell has passes the check, but not for the service.
	configured := h.read(t, packagedConfig)
	h.file(t, packagedConfig, regexp.MustCompile(`(, *)?(access_key|secret_key_file): *[^,}\n]+`).
		ReplaceAllString(configured, ""), 0o644)
	h.typeIn(t, login+"requorum config check", "store main was checked with AWS_SECRET_ACCESS_KEY")
	h.file(t, packagedConfig, configured, 0o644)

	process := h.unit(t, "requorum", "MainPID")
	server.End(t, syscall.SIGKILL)
	s.startS3(t, "second-secret")
	h.file(t, "/etc/requorum/next", "second-secret\n", 0o600)
	h.exec(t, "cp", "/etc/requorum/next", "/etc/requorum/requorum-main.secret")
	issue()
	h.exec(t, "systemctl", "restart", "etcd")
	h.exec(t, "etcdctl", "--endpoints=https://127.0.0.1:2379", "--cacert=/etc/etcd/ca.crt",
		"--cert=/etc/etcd/client.crt", "--key=/etc/etcd/client.key", "put", "after", "renewal")
	until(t, "the service to store a write after the renewal", func() bool {
		out, _ := h.try(t, "env", "-i", "AWS_EC2_METADATA_DISABLED=true", "/usr/bin/requorum", "get", "dcs", "after",
			"--at", "latest")
		return strings.Contains(out, "renewal")
	})
	if now := h.unit(t, "requorum", "MainPID"); now != process {
		t.Errorf("the service was process %s, and is %s", process, now)
	}
}

// Under its unit, the service must know its own addresses. Otherwise it tries SSH to read a file of its own machine, as
// for kubeadm's ca.crt.
func TestServiceReadsLocalFiles(t *testing.T) {
	t.Parallel()
	s, hosts := newDebians(t, 1)
	h := hosts[0]
	h.installUnit(t, hosts)
	s.serves(t, s.client(t, h.host))
	installWithoutCloud(t, h)
	const initialize = "requorum init dcs --store /srv/backups --encrypt"
	h.typeIn(t, initialize+"; grep local_on "+packagedConfig+"; systemctl disable --now requorum", byService)

	const file = "/etc/kubernetes/pki/ca.crt"
	h.file(t, file, "a file that all users may read", 0o644)
	h.exec(t, "sed", "-i", "s|^    members:|    files: ["+file+"]\\n&|", packagedConfig)
	h.typeIn(t, initialize, byService)
	h.typeIn(t, "requorum -o json show dcs | tr -d ' \\n'", `"files":["`+file+`"]`)
}

// The commands of docs/setup/patroni-backups.md lead to a running service and a passed drill.
func TestSetupPatroni(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	s, hosts := newDebiansOf(t, patroniRoot, 3)
	for _, h := range hosts {
		h.installUnit(t, hosts)
	}
	s.serves(t, s.client(t, s.hosts...))
	s.newDatabase(t, hosts, hosts[0])
	s.startS3(t, "first-secret")
	h := hosts[0]
	s.letLogIn(t, h, hosts[1:]...)
	installWithoutCloud(t, h)
	h.follow(t, "patroni-backups.md", "apt-get install ./requorum_*.deb", "", "10.0.0.2", hosts[1].addr, "10.0.0.3",
		hosts[2].addr, "=ACCESS_KEY", "=incidents", "=SECRET_KEY", "=first-secret", "https://minio.example:9000",
		"http://"+s3Address, "ssh root", "ssh -n root")
	h.typeIn(t, "requorum schedules; systemctl is-active requorum", "drill")
}

// The lines of docs/setup/cron.md are those that init prints, and give no mail. On a machine without a member, init
// starts the service.
func TestSetupCronAndOtherMachine(t *testing.T) {
	t.Parallel()
	s, hosts := newDebians(t, 2)
	member, other := hosts[0], hosts[1]
	member.installUnit(t, hosts[:1])
	s.serves(t, s.client(t, member.host))
	installWithoutCloud(t, member)
	if err := os.MkdirAll(member.disk("root", "/etc/cron.d"), 0o755); err != nil {
		t.Fatal(err)
	}
	shown := member.follow(t, "cron.md")
	if strings.Contains(shown, "warning") || member.unit(t, "requorum", "ActiveState") != "inactive" {
		t.Error("the way for cron gives a warning, or starts the service")
	}
	for line := range strings.Lines(member.read(t, "/etc/cron.d/requorum")) {
		when, command, _ := strings.Cut(line, " root ")
		if !strings.Contains(shown, when+" "+command) {
			t.Errorf("init does not print the line %s", line)
		}
		if mail := member.exec(t, "env", "-i", "HOME=/root", "PATH=/usr/bin:/bin", "sh", "-c", command); mail != "" {
			t.Errorf("cron mails, for %s%s", command, mail)
		}
	}
	member.typeIn(t, "requorum list; requorum check", "2 backups", "OK: etcd")

	s.letLogIn(t, other, member)
	installWithoutCloud(t, other)
	other.typeIn(t, "requorum init dcs --store /srv/backups --encrypt --endpoints "+member.clientURL()+
		"\nrequorum restore dcs --plan --replace-healthy dcs", byService)
}
