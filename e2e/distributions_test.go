package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents/agentstest"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// imitate returns the beginning of a script for inPrivate, in which /var/lib is empty but for a distribution's CA and
// client certificate. $tls has the flags of its etcd.
func imitate(t *testing.T, ca, client string) string {
	certs := etcdtest.NewCerts(t, t.TempDir())
	return fmt.Sprintf(`mount -t tmpfs none /var/lib; scheme=https; init=${init/unencrypted/encrypt}
install -D %s %s; install -D %s %s.crt; install -D %s %[4]s.key
tls="--cert-file %[6]s --key-file %[7]s --trusted-ca-file %[2]s --client-cert-auth"
`, certs.CA, ca, certs.Client.Cert, client, certs.Client.Key, certs.Server.Cert, certs.Server.Key)
}

// init finds the files and the token of k3s and RKE2. No command changes their data dirs, and each names their steps.
func TestRancherDistributions(t *testing.T) {
	t.Parallel()
	for name, client := range map[string]string{"k3s": "client", "rke2": "server-client"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := "/var/lib/rancher/" + name + "/server"
			r := inPrivate(t, imitate(t, dir+"/tls/etcd/server-ca.crt", dir+"/tls/etcd/"+client)+"dir="+dir+"; d="+name+`
echo the-token >$dir/token
if [ $d = k3s ]; then mv etcd k3s; etcd() { exec k3s "$@"; }; fi # no process is called etcd
up one 2379 $tls --data-dir $dir/db/etcd; $init; cat requorum.yaml; requorum check dcs; requorum config check
kill $!; wait $! || true; before=$(find $dir/db -type f | xargs cksum)
steps() { "$@" >out 2>&1 || echo "$2 $?"; cat out
	tr -s ' \n' ' ' <out | grep -q "not tested.*$d server --cluster-reset"; }
steps requorum restore dcs --yes; steps requorum repair dcs --yes; mkdir other; (cd other; steps requorum repair --yes)
test "$before" = "$(find $dir/db -type f | xargs cksum)"
member="members: [{name: one, peer_url: 'http://localhost:2380', client_url: 'https://127.0.0.1:2379',"
member="$member data_dir: $dir/db/etcd, service: {start: 'true', stop: 'true', status: 'false'}}]"
sed -i "s|distribution: .*|$member|" requorum.yaml; requorum restore dcs --yes || echo "with members $?"
test "$before" = "$(find $dir/db -type f | xargs cksum)"
rm -r /var/lib/rancher; cd other; requorum config recover dcs --store ../b --identity-file ../requorum.key
requorum restore-files dcs --yes; cat $dir/token; requorum export dcs --prepared -f snapshot_requorum.db`)
			r.Exits(t, command.ExitOK, "distribution: "+name, "OK: dcs", "data      proven", "restore 14", "repair 1\n",
				"repair 14", "export dcs --prepared", "the-token\n", "raised to revision", name+" manages "+dir+"/db/etcd")
			if strings.Contains(r.Stdout+r.Stderr, "complete members") {
				t.Errorf("init asks for members:\n%s", r)
			}
		})
	}
}

// All members of k0s advertise 127.0.0.1, so no endpoint can reach the others. That is no problem.
func TestMembersOnLoopback(t *testing.T) {
	t.Parallel()
	inPrivate(t, imitate(t, "/var/lib/k0s/pki/etcd/ca.crt", "/var/lib/k0s/pki/apiserver-etcd-client")+`
all="$tls --initial-cluster a=http://127.0.0.1:12379,b=http://127.0.0.1:13379"
etcd --name b $all --listen-client-urls https://127.0.0.1:3379 --advertise-client-urls https://127.0.0.1:2379 \
	--listen-peer-urls http://127.0.0.1:13379 --initial-advertise-peer-urls http://127.0.0.1:13379 >/dev/null 2>&1 &
up a 2379 $all --initial-advertise-peer-urls http://127.0.0.1:12379 --data-dir /var/lib/k0s/etcd
$init; requorum check dcs`).Exits(t, command.ExitOK, "found k0s", "OK: dcs", "1 of 2 voting members, which listen only")
}

// A snapshot of another program becomes an ordinary backup with its own time, unless it is foreign or stale.
func TestBackupFromFile(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	other := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	etcdtest.MustFill(t, other.Client(t), etcdtest.FillOptions{Keys: 500})
	now := time.Now()
	save := func(name, endpoint string, age time.Duration) {
		path := filepath.Join(s.dir, name)
		tool(t, etcdtest.Binary(t, "etcdctl", etcdtest.Latest), "--endpoints", endpoint, "snapshot", "save", path)
		if err := os.Chtimes(path, now, now.Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	beat := func(age time.Duration) {
		etcdtest.Put(t, s.Client(t), "/registry/leases/kube-system/kube-scheduler",
			agentstest.KubernetesLease("kube-system", "kube-scheduler", "a", 15, now.Add(-age)))
	}
	s.file("talos.yaml", `clusters:
  dcs: {distribution: talos, stores: [main], objectives: {rpo: 90m}, retention: {last: 1, minimum: 1}}
stores: {main: {file: {path: talos}}}
spool_dir: spool
allow_tmpfs_spool: true
`)
	run := func(line string) command.Result { return s.run(strings.Fields("-c talos.yaml " + line)...) }

	beat(5 * time.Hour)
	save("copied.db", s.endpoints[0], 0)
	run("backup dcs --from-file copied.db").Exits(t, command.ExitOK, "the last heartbeat")
	run("check dcs").Exits(t, checkCritical, "last backup 5h")
	run("backup dcs --from-file copied.db").Exits(t, command.ExitRefused, "already", "import dcs copied.db")
	beat(0)
	save("old.db", s.endpoints[0], 6*time.Hour)
	run("backup dcs --from-file old.db").Exits(t, command.ExitRefused, "older than backup")
	save("other.db", other.Endpoints()[0], 0)
	run("backup dcs --from-file other.db").Exits(t, command.ExitRefused, "another cluster's data")
	s.run("backup", "dcs", "--from-file", "other.db").Exits(t, command.ExitRefused, "runs at the endpoints")

	etcdtest.Put(t, s.Client(t), "greeting", "hello")
	save("new.db", s.endpoints[0], 3*time.Minute)
	run("backup dcs --from-file new.db").Exits(t, command.ExitOK)
	run("check dcs").Exits(t, command.ExitOK, "last backup 3m", "has no endpoints")
	run("get dcs greeting --at latest").Exits(t, command.ExitOK, "hello")
	run("expire dcs").Exits(t, command.ExitOK, "mark")
	run("drill dcs").Exits(t, command.ExitOK, "restore proven")
	run("repair dcs").Exits(t, command.ExitRefused, "talosctl bootstrap")

	// With endpoints, files and live backups are of one line.
	s.run("backup", "dcs", "--from-file", "new.db").Exits(t, command.ExitOK)
	if r := s.run("backup", "dcs").Exits(t, command.ExitOK); strings.Contains(r.Stderr, "history") {
		t.Errorf("the live backup does not continue the file:\n%s", r)
	}
	s.run("check", "dcs").Exits(t, command.ExitOK)

	// After a restore from a prepared file, the snapshots begin a new history.
	run("export dcs --prepared -f raised.db").Exits(t, command.ExitOK)
	s.lose()
	m := s.Members[0]
	tool(t, etcdutl(t), "snapshot", "restore", filepath.Join(s.dir, "raised.db"), "--name", m.Name,
		"--data-dir", m.DataDir, "--initial-cluster", s.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL)
	s.Start(t)
	etcdtest.Put(t, s.Client(t), "greeting", "again")
	save("restored.db", s.endpoints[0], 0)
	run("backup dcs --from-file restored.db").Exits(t, command.ExitOK, "a new history")
	run("get dcs greeting --at latest").Exits(t, command.ExitOK, "again")
}

// Without a heartbeat of Kubernetes, a late copy of a snapshot cannot be told from a fresh one.
func TestUndatedFileClaimsNoTime(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 2)
	tool(t, etcdtest.Binary(t, "etcdctl", etcdtest.Latest), "--endpoints", s.endpoints[0], "snapshot", "save",
		filepath.Join(s.dir, "late.db"))
	s.put(3, 3)
	s.run("backup", "dcs", "--from-file", "late.db").Exits(t, command.ExitOK, "nothing in the snapshot shows its time")
	if r := s.drill(command.ExitOK); r.RPOSeconds > time.Hour.Seconds() {
		t.Errorf("the drill counts %v s of lost writes", r.RPOSeconds)
	}
	s.lose()
	plan := s.typed("requorum restore dcs --plan --target-version "+etcdtest.Latest, command.ExitOK)
	if !strings.Contains(plan, "If there were writes after revision 3, they are lost") || strings.Contains(plan, " ago") {
		t.Errorf("the plan takes the time of the file for that of the data:\n%s", plan)
	}
}
