package hosts

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// debianPackage is Debian's own etcd-server, with no setting changed: one member on localhost. Its
// administrator comes from a directory, and only the shell of the set-up knows the proxy that leads to the bucket.
var debianPackage = installation{
	name: "Debian", client: "a ledger of keys", hosts: 1,
	system: withDirectory(func(t testing.TB) string {
		return debianWith(t, "debian-etcd-1", "etcd-server etcd-client")
	}),
	hasOnlySudo: true,
	prepare:     func(l *life) { l.shell(moveAnnToDirectory, l.all...) },
	equipment:   func(testing.TB) equipment { return equipment{} },
	install: func(l *life) layout {
		l.placeholders = []string{exportProxy, l.hideBucket()}
		d := &debianLayout{keyLedger{life: l}}
		d.layOut()
		return d
	},
	setUp:  instructions{"setup/serve.md", []string{installPackage, exportProxy, exportLogin, initAtAmazon}},
	repair: plainRepair,
}

// The user's earlier backup job. Its script records that it has run.
const (
	backupJobUnit   = "[Unit]\nAfter=etcd.service\n[Service]\nType=oneshot\nExecStart=/usr/local/bin/etcd-backup.sh\n"
	backupJobTimer  = "[Timer]\nOnActiveSec=1d\n"
	backupJobScript = "#!/bin/sh\ndate >>/var/tmp/etcd-backup.log\netcdctl snapshot save /var/backups/etcd.db\n"
)

type debianLayout struct{ keyLedger }

func (d *debianLayout) layOut() {
	h := d.all[0]
	h.file(d.t, "/etc/systemd/system/etcd-backup.service", backupJobUnit, 0o644)
	h.file(d.t, "/etc/systemd/system/etcd-backup.timer", backupJobTimer, 0o644)
	h.file(d.t, "/usr/local/bin/etcd-backup.sh", backupJobScript, 0o755)
	d.shell("systemctl enable --now etcd; systemctl start etcd-backup.timer", h)
}

func (d *debianLayout) prove() {
	d.keyLedger.prove()
	if ran := d.all[0].read(d.t, "/var/tmp/etcd-backup.log"); ran != "" {
		d.t.Errorf("the script of etcd-backup.service has run at %s", ran)
	}
}

func (d *debianLayout) loseData() { d.shell(stopEtcd+"; rm -r /var/lib/etcd/default", d.all...) }

// comeBack leaves the empty etcd running that the package has started, and its unit disabled.
func (d *debianLayout) comeBack() {
	d.layOut()
	d.shell("systemctl disable etcd", d.all[0])
	d.enter(d.all[0], "setup/serve.md", exportProxy)
	d.rebuild().Exits(d.t, command.ExitOK, isRebuilt...).Exits(d.t, command.ExitOK, "set aside the empty one")
	d.shell("systemctl is-enabled etcd", d.all[0])
}

// A keyLedger is a client that writes keys with etcdctl on the first machine.
type keyLedger struct {
	*life
	through []string // the command that runs a program where etcdctl reaches etcd; can be empty
	written []ledgerKey
}

type ledgerKey struct {
	Key, Value string // in base64
	Revision   int64  `json:"mod_revision"`
}

func (k *keyLedger) prove() {
	const more = 10
	script := ""
	for n := range more {
		script += fmt.Sprintf("etcdctl put /ledger/%03d %[1]d >/dev/null\n", len(k.written)+n)
	}
	out := k.all[0].exec(k.t, slices.Concat(k.through,
		[]string{"sh", "-ec", script + "etcdctl get --prefix /ledger/ -w json"})...)
	var found struct{ KVs []ledgerKey }
	k.must(json.Unmarshal([]byte(out), &found))
	if len(found.KVs) != len(k.written)+more || !slices.Equal(found.KVs[:len(k.written)], k.written) {
		k.t.Fatalf("want %v and %d more keys, but etcd has %v", k.written, more, found.KVs)
	}
	k.written = found.KVs
}
