package hosts

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// A year passes under serve: a member is swapped, every secret, certificate and key is renewed, etcd is upgraded, the
// bucket changes, and then all machines are lost. There is no false alarm and no lost write. After each step, config
// check names what is left to do. Wherever it says that a restore would work, the plan passes, and three restores do.
func TestYear(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Run("year", playYear) // so that RUN of make incidents selects it like an incident
	t.Run("planned", playPlannedWork)
}

func playYear(t *testing.T) {
	y := newYear(t)
	for i, step := range []struct {
		name string
		play func()
	}{
		{"the first day", y.begin},
		{"a member is swapped", y.swapMember},
		{"all data dirs are lost", y.loseData},
		{"the secret of the bucket is renewed", y.renewSecret},
		{"the authority and all certificates are renewed", y.renewCertificates},
		{"the SSH key is renewed", y.renewLogin},
		{"the key of the backups is rotated", y.rotateKey},
		{"the signing key is lost", y.loseSigningKey},
		{"etcd is upgraded", y.upgrade},
		{"all data dirs are lost again", y.loseData},
		{"the bucket changes", y.changeBucket},
		{"all machines are lost", y.loseMachines},
	} {
		t.Log("=====", step.name)
		step.play()
		y.record(fmt.Sprintf("/year/%d/", i))
		y.mustBeReady()
		if alarms := y.takeAlarms(); len(alarms) > 0 {
			t.Errorf("false alarms while %s:\n%s", step.name, strings.Join(alarms, "\n"))
		}
		if lost := y.countLost(); lost > 0 {
			t.Fatalf("%d of %d writes are lost after %s", lost, len(y.ledger), step.name)
		}
	}
}

func (y *year) begin() {
	h := y.all[0]
	y.s3 = y.startS3(y.t, "first-secret")
	y.letLogIn(y.t, h, y.machines...)
	installWithoutCloud(y.t, h)
	h.typeIn(y.t, "export AWS_ACCESS_KEY_ID=incidents AWS_SECRET_ACCESS_KEY=first-secret\n"+
		"requorum init dcs --encrypt --share-secrets --store '"+s3Store+"'", byService)
	y.safe = h.read(y.t, packagedKey)
	h.exec(y.t, "requorum", "keygen", "--signing", "-f", "/etc/requorum/drills.key")
	y.edit("    capture: 5s", "    drill_signing_key_file: drills.key\n    capture: 1s")
	// The twelve planned restarts of this year happen within one hour, and each can change the leader.
	y.edit("    capture: 1s", "    thresholds: {leader_changes: 17}\n    capture: 1s")
	y.edit("\nstores:", "\nserve: {watch: 1s}\nstores:")
	y.switchAlertsOn()
}

func (y *year) switchAlertsOn() {
	y.all[0].file(y.t, "/etc/requorum/webhook", y.webhook, 0o644)
	y.edit("\nstores:", "\nnotify: {wait: 1s, to: [{webhook: {url_file: webhook}}]}\nstores:")
	y.shell("systemctl reload requorum", y.all[0])
}

func (y *year) swapMember() {
	gone, added := y.all[2], y.machines[3]
	until(y.t, "etcd to take a fourth member", func() bool {
		_, err := y.etcd.MemberAdd(y.t.Context(), []string{added.peerURL()})
		return err == nil
	})
	y.install(added, append(y.all[:3:3], added), "existing", etcdtest.V36)
	y.shell("systemctl start etcd", added)
	y.all = []*debian{y.all[0], y.all[1], added}
	y.connect()
	listed, err := y.etcd.MemberList(y.t.Context())
	y.must(err)
	for _, m := range listed.Members {
		until(y.t, "etcd to remove "+gone.name, func() bool {
			if m.Name == gone.name {
				_, err = y.etcd.MemberRemove(y.t.Context(), m.ID)
			}
			return err == nil
		})
	}
	gone.cut(y.t)
	y.record("/year/swapped/")
	y.awaitCapture()
	if r := y.requorum("check"); r.Code != 1 || !says(r, "3 of 3") || !says(r, "config update dcs") {
		y.t.Errorf("check must warn only of the configuration: %s", r)
	}
	y.mustLack("config update dcs")
	y.requorum("config", "update").Exits(y.t, command.ExitOK, "- member h3", "+ member h4", "reloaded the service")
	y.requorum("backup").Exits(y.t, command.ExitOK) // a restore would ask for h3, which the last backup lists
}

// loseData is a real outage, so its alarms are true.
func (y *year) loseData() {
	y.awaitCapture()
	for _, h := range y.all {
		h.lose(y.t)
	}
	y.requorum("restore", "dcs").Exits(y.t, command.ExitOK)
	y.connect()
	y.awaitCalm()
	y.takeAlarms()
}

func (y *year) renewSecret() {
	y.s3.End(y.t, syscall.SIGKILL)
	y.s3 = y.startS3(y.t, "incidents-secret")
	y.mustLack("stores.main")
	y.shell("echo incidents-secret >/etc/requorum/requorum-main.secret", y.all[0])
}

// renewCertificates replaces the authority in the usual three rounds, between which old and new are trusted.
func (y *year) renewCertificates() {
	old, next := y.authority, newAuthority(y.t)
	y.authority = next
	for _, round := range []struct {
		issuer  *authority
		trusted string
	}{{old, old.pem + next.pem}, {next, old.pem + next.pem}, {next, next.pem}} {
		y.restartEach(func(h *debian) { round.issuer.issue(y.t, h, round.trusted) })
	}
}

func (y *year) renewLogin() {
	h := y.all[0]
	y.shell("rm /root/.ssh/id_ed25519; ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519", h)
	y.mustLack("ssh://root@" + y.all[1].addr)
	for _, other := range y.all[1:] {
		other.file(y.t, "/etc/ssh/authorized_keys", h.read(y.t, "/root/.ssh/id_ed25519.pub"), 0o644)
	}
}

func (y *year) rotateKey() {
	y.requorum("config", "rotate-key").Exits(y.t, command.ExitOK, "--confirm", "reloaded the service")
	y.record("/year/both-keys/")
	y.mustBeReady()
	y.safe = y.all[0].read(y.t, packagedKey)
	r := y.requorum("config", "rotate-key", "--confirm").Exits(y.t, command.ExitOK)
	if !says(r, "and captured changes in store main") {
		y.t.Errorf("old backups and changes need the old key: %s", r)
	}
}

func (y *year) loseSigningKey() {
	y.shell("rm /etc/requorum/requorum-signing.key", y.all[0])
	y.mustLack("signing_key_file")
	y.requorum("config", "add-signer", "dcs").Exits(y.t, command.ExitOK, "reloaded the service", "safe place again")
	y.safe = y.all[0].read(y.t, packagedKey)
}

func (y *year) upgrade() {
	y.restartEach(func(h *debian) { y.installEtcd(h, etcdtest.V37) })
}

func (y *year) changeBucket() {
	h := y.all[0]
	must(y.t, "mkdir", y.dir+"/s3/next")
	store := regexp.MustCompile(`(?m)^  main: .*\n`).FindString(h.read(y.t, packagedConfig))
	y.edit(store, store+strings.NewReplacer("main:", "next:", "bucket: backups", "bucket: next").Replace(store))
	y.edit("stores: [main]", "stores: [main, next]")
	y.shell("systemctl reload requorum", h)
	y.requorum("copy", "dcs", "--to", "next").Exits(y.t, command.ExitOK)
	y.edit("stores: [main, next]", "stores: [next]")
	y.edit(store, "")
	y.shell("systemctl reload requorum", h)
	y.requorum("backup", "dcs").Exits(y.t, command.ExitOK)
	must(y.t, "mv", y.dir+"/s3/backups", y.dir+"/deleted")
}

// loseMachines leaves the bucket and the key. Four commands and one edit follow, as docs/emergency has them.
func (y *year) loseMachines() {
	y.awaitCapture()
	old := y.all
	for _, h := range old {
		h.cut(y.t)
	}
	y.all, y.authority = y.machines[4:], newAuthority(y.t)
	for _, h := range y.all {
		y.install(h, y.all, "new", etcdtest.V37)
	}
	h := y.all[0]
	y.letLogIn(y.t, h, y.all...)
	h.file(y.t, "/root/requorum.key", y.safe, 0o600)

	installWithoutCloud(y.t, h)
	y.requorum("config", "recover", "dcs", "--store", strings.Replace(s3Store, "backups", "next", 1),
		"--identity-file", "/root/requorum.key").Exits(y.t, command.ExitOK, "notify.to[0]", "requorum repair dcs")
	text, restore := h.read(y.t, packagedConfig), []string{"restore", "dcs"}
	for i, was := range old {
		text = strings.ReplaceAll(text, was.addr, y.all[i].addr)
		text = strings.ReplaceAll(text, ": "+was.name+"\n", ": "+y.all[i].name+"\n")
		restore = append(restore, "--fenced", was.name)
	}
	y.must(os.WriteFile(h.disk("root", packagedConfig), []byte(text), 0o600))
	y.t.Log(text)
	y.t.Log(y.requorum(restore...).Exits(y.t, command.ExitOK))
	y.t.Log(y.requorum("init", "dcs").Exits(y.t, command.ExitOK, byService))

	h.file(y.t, "/etc/requorum/webhook", y.webhook, 0o644)
	y.connect()
	y.record("/year/new-machines/")
	y.awaitCapture()
	y.requorum("verify", "dcs", "--all").Exits(y.t, command.ExitOK)
}
