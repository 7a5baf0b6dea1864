package hosts

import (
	"path/filepath"
	"strings"
	"testing"
)

// addSudoLogin makes ann the only login of each host. She has sudo, and a key that only her SSH configuration names.
func (s *site) addSudoLogin(t *testing.T, hosts []*debian) {
	known := ""
	for _, h := range hosts {
		known += h.knownHost()
	}
	for _, h := range hosts {
		h.file(t, "/home/ann/.ssh/site.pem", must(t, "cat", filepath.Join(s.dir, "id_ed25519")), 0o600)
		h.file(t, "/home/ann/.ssh/config", "IdentityFile ~/.ssh/site.pem\n", 0o600)
		h.file(t, "/home/ann/.ssh/known_hosts", known, 0o600)
		h.file(t, "/etc/sudoers.d/ann", "ann ALL=(root) NOPASSWD: ALL\nDefaults env_keep += AWS_EC2_METADATA_DISABLED\n",
			0o440)
		h.exec(t, "sh", "-ec", `useradd -p '*' -s /bin/sh ann; chown -R ann: /home/ann
echo PermitRootLogin no >>/etc/ssh/sshd_config; systemctl restart ssh`)
	}
}

// With a login that has only sudo, init sets up the service and the daily check. That check notices a lost login and a
// unit that no boot starts. After the machine is lost, init starts the service on another member.
func TestDailyCheck(t *testing.T) {
	t.Parallel()
	s, hosts := newDebians(t, 3)
	for _, h := range hosts {
		h.installUnit(t, hosts)
	}
	s.serves(t, s.client(t, s.hosts...))
	s.startS3(t, "a-secret")
	s.addSudoLogin(t, hosts)
	h, second, third := hosts[0], hosts[1], hosts[2]
	installWithoutCloud(t, h)

	const sudo = "runuser -u ann -- env AWS_ACCESS_KEY_ID=incidents AWS_SECRET_ACCESS_KEY=a-secret sudo "
	const keep = "--preserve-env=AWS_ACCESS_KEY_ID,AWS_SECRET_ACCESS_KEY"
	const initialize = " requorum init dcs --encrypt --share-secrets --daily-check --store '" + s3Store + "'"
	const asBob = sudo + "requorum -c other.yaml init --ssh-user bob --unencrypted --spool-dir /srv/spool --store "
	h.typeIn(t, asBob+"'"+s3Store+"' || test ! -e other.yaml", keep, "Nothing was written")
	h.typeIn(t, asBob+"/srv/other; cat other.yaml", "user bob is not let in", "host: ssh://bob@",
		"--preserve-env=SSH_AUTH_SOCK", "restored by a command on each", "ssh-copy-id")
	h.typeIn(t, sudo+keep+initialize, "SSH keys of ann", byService, "a restore would work", "the daily check is enabled")
	h.typeIn(t, "systemctl is-enabled requorum-readiness.timer; requorum check dcs", "enabled", "OK: dcs",
		" 0 problems")

	const timer = "/etc/systemd/system/requorum-readiness.timer.d/soon.conf"
	h.file(t, timer, "[Timer]\nOnActiveSec=1ms\nAccuracySec=1ms\n", 0o644)
	second.exec(t, "mv", "/etc/ssh/authorized_keys", "/root")
	h.exec(t, "sh", "-ec", "systemctl daemon-reload; systemctl restart requorum-readiness.timer")
	until(t, "the timer's check to fail", func() bool {
		return h.unit(t, "requorum-readiness.service", "ActiveState") == "failed"
	})
	h.exec(t, "sh", "-ec", "rm "+timer+"; systemctl daemon-reload; systemctl restart requorum")
	h.typeIn(t, "requorum check dcs || true", "WARNING: dcs", "user ann is not let in")
	until(t, "the alert of the service", func() bool {
		alerts, _ := h.try(t, "bash", "-c",
			`exec 3<>/dev/tcp/127.0.0.1/9379; printf 'GET /api/v1/alerts HTTP/1.0\nHost: localhost\n\n' >&3; cat <&3`)
		return strings.Contains(alerts, "not_ready") && strings.Contains(alerts, "user ann is not let in")
	})
	second.exec(t, "mv", "/root/authorized_keys", "/etc/ssh")
	if left := h.exec(t, "sh", "-c", "find /var/lib/requorum* ! -user requorum"); left != "" {
		t.Errorf("root has left files that the service cannot read:\n%s", left)
	}

	third.exec(t, "sh", "-ec", "systemctl disable --now etcd; rm -r "+debianData+"/member")
	const step = "run on h3: systemctl enable etcd\n"
	if shown := h.typeIn(t, "requorum repair dcs --yes", "dcs is repaired"); !strings.HasSuffix(shown, step) {
		t.Errorf("the repair does not end with %q", step)
	}
	h.typeIn(t, "systemctl start requorum-readiness || requorum check dcs || true", "h3: boot: unit etcd.service is")
	third.exec(t, "systemctl", "enable", "etcd")

	installWithoutCloud(t, second)
	must(t, "cp", "-r", h.disk("root", "/etc/requorum"), second.disk("root", "/etc")) // as scp, without the group
	h.cut(t)
	second.typeIn(t, `printf 'yes\nyes\n' | script -qec 'requorum init dcs' /dev/null || echo code $?
systemctl is-active requorum requorum-readiness.timer`, "it gets the group requorum", byService, "Check daily",
		"a restore would NOT work", "code 3\nactive\nactive\n")
}
