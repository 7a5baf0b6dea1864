package hosts

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// On a machine of its own, init is repeated until the service and the daily check have what the shell has. Then it
// changes nothing.
func TestInitUntilNothingIsLeft(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	s, hosts := newDebians(t, 2)
	member, h := hosts[0], hosts[1]
	member.installUnit(t, hosts[:1])
	s.serves(t, s.client(t, member.host))
	s.startS3(t, "a-secret")
	installWithoutCloud(t, h)
	h.exec(t, "mount", "-t", "tmpfs", "-o", "size=400m,mode=700,uid=requorum", "volume", "/var/lib/requorum")

	// The service cannot reach the bucket, and only an agent has the SSH key.
	const dropIn = "/etc/systemd/system/requorum.service.d/proxy.conf"
	h.file(t, dropIn, "[Service]\nEnvironment=HTTP_PROXY=http://127.0.0.1:1\n", 0o644)
	h.file(t, "/root/.ssh/known_hosts", member.knownHost(), 0o600)
	h.file(t, "/root/key", must(t, "cat", filepath.Join(s.dir, "id_ed25519")), 0o600)
	const login = "export AWS_ACCESS_KEY_ID=incidents AWS_SECRET_ACCESS_KEY=a-secret\n"
	const timer = " || echo code $?; systemctl is-enabled requorum-readiness.timer || true"
	initialize := "requorum init dcs --encrypt --share-secrets --daily-check --allow-tmpfs-spool --endpoints " +
		member.clientURL() + " --store '" + s3Store + "'"
	h.typeIn(t, login+"systemctl daemon-reload; eval $(ssh-agent); ssh-add key; "+initialize+timer,
		"the service has failed", "cannot be listed", "a restore would work", "cannot log in", "code 3\ndisabled")

	// Without the agent, the shell cannot log in either.
	h.typeIn(t, "rm "+dropIn+"; systemctl daemon-reload; "+initialize+timer, byService, "cannot log in",
		"code 3\ndisabled")

	s.letLogIn(t, h, member)
	h.typeIn(t, initialize, "the daily check is enabled", "run `requorum repair` on this machine")
	state := func() string {
		return h.unit(t, "requorum", "MainPID") + h.exec(t, "sh", "-c", "grep -r '' /etc/requorum")
	}
	before := state()
	h.typeIn(t, login+initialize+" -o json", `"changed": false`, `"service": true`, `"timer": true`)
	if after := state(); after != before {
		t.Errorf("the same init has changed\n%s\nto\n%s", before, after)
	}

	// The daily check needs the room of the volume, as config check does.
	const both = "requorum config check || echo shell fails; systemctl start requorum-readiness || echo timer fails"
	h.typeIn(t, "systemctl stop requorum; cat /dev/zero >/var/lib/requorum/full || true; "+both, "shell fails",
		"timer fails")
	h.typeIn(t, "rm /var/lib/requorum/full; systemctl start requorum-readiness")

	// It runs no script of another user.
	member.file(t, "/opt/status", "#!/bin/sh\ntouch /root/ran\nexec systemctl is-active etcd\n", 0o755)
	member.exec(t, "chown", "etcd", "/opt/status")
	h.file(t, packagedConfig, regexp.MustCompile(`service: .*`).ReplaceAllString(h.read(t, packagedConfig),
		"service: {start: systemctl start etcd, stop: systemctl stop etcd, status: /opt/status}"), 0o644)
	h.typeIn(t, "systemctl start requorum-readiness || journalctl -u requorum-readiness -o cat -n 9",
		"chown root /opt/status")
	member.exec(t, "test", "!", "-e", "/root/ran")
}

// The failure of a service ends the wait of init, also if its API demands a client certificate.
func TestInitWithClientCA(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	s, hosts := newDebians(t, 1)
	h := hosts[0]
	h.installUnit(t, hosts)
	s.serves(t, s.client(t, h.host))
	installWithoutCloud(t, h)
	h.typeIn(t, "requorum init dcs --unencrypted --store /srv/backups", byService)

	certs := etcdtest.NewCerts(t, filepath.Join(t.TempDir(), "certs"))
	for name, from := range map[string]string{"ca": certs.CA, "cert": certs.Server.Cert, "key": certs.Server.Key} {
		h.file(t, "/etc/requorum/api."+name, must(t, "cat", from), 0o640)
	}
	const serve = "serve: {tls: {cert: api.cert, key: api.key, client_ca: api.ca}}\n"
	h.file(t, packagedConfig, h.read(t, packagedConfig)+serve, 0o640)
	h.exec(t, "sh", "-ec", "chgrp requorum /etc/requorum/api.* "+packagedConfig+"; systemctl stop requorum")

	const dropIn = "/etc/systemd/system/requorum.service.d/store.conf"
	h.file(t, dropIn, "[Service]\nReadOnlyPaths=/srv/backups\n", 0o644)
	h.typeIn(t, "systemctl daemon-reload; timeout 120 requorum init dcs || echo code $?", "waiting up to 2h",
		"its log has the cause", "code 3")
	h.typeIn(t, "rm "+dropIn+"; systemctl daemon-reload; requorum init dcs", byService)
}
