package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// inPrivate runs a shell script in namespaces of its own, in which init sees only the script's servers. up starts an
// etcd with a name, a client port and further flags.
func inPrivate(t *testing.T, script string) command.Result {
	t.Helper()
	need.Programs(t, "ip")
	need.Root(t)
	if command.Run(t, command.Options{}, "unshare", "-npf", "--mount-proc", "true").Code != 0 {
		need.Missing(t, "needs the right to create namespaces")
	}
	dir := t.TempDir()
	tool(t, "cp", etcdtest.Binary(t, "etcd", etcdtest.Latest), program, dir)
	tool(t, "chmod", "1777", dir)
	tool(t, "chmod", "755", filepath.Dir(dir))
	return command.Run(t, command.Options{Dir: dir}, "unshare", "-npf", "--kill-child", "--mount-proc", "bash", "-ec", `
ip link set lo up; PATH=$PWD:$PATH; init='requorum init dcs --store b --unencrypted --spool-dir s --allow-tmpfs-spool'
await() { for i in $(seq 600); do (: </dev/tcp/127.0.0.1/$1) 2>/dev/null && return; sleep .1; done; false; }
up() {
	url=${scheme:-http}://127.0.0.1:$2
	$as etcd --name $1 --data-dir $PWD/$1 --listen-client-urls $url --advertise-client-urls $url \
		--listen-peer-urls http://127.0.0.1:1$2 "${@:3}" >>log 2>&1 &
	await $2; for i in $(seq 600); do grep -q "ready to serve client" log && break; sleep .1; done; : >log
}
`+script)
}

// The question asks for the name of the only cluster. Without a question, the call must have it.
func TestRestoreImpliesTheOnlyCluster(t *testing.T) {
	t.Parallel()
	need.Programs(t, "script")
	inPrivate(t, `
up one 2379; $init
kill $!; wait $! || true; rm -r one
script -qec 'requorum restore --yes' /dev/null </dev/null || echo "with --yes: exit code $?"
echo dcs | script -qec 'requorum restore' /dev/null`).
		Exits(t, command.ExitOK, "with --yes: exit code 2", "is restored")
}

// The key of the backups is kept elsewhere, so the configuration does not name it.
func TestRepairHandsOnTheKey(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
up one 2379
${init/--unencrypted/--recipient $(requorum keygen -f kept.key 2>&1 | grep -o -m 1 'age1[a-z0-9]*')} || [ $? = 3 ]
kill $!; wait $! || true; rm -r one
requorum repair --yes --identity-file kept.key`).Exits(t, command.ExitOK, "is repaired")
}

// init finds an etcd that was upgraded since its start, among a proxy and another etcd with the same peer URL.
func TestInitAmongOthers(t *testing.T) {
	t.Parallel()
	r := inPrivate(t, `
up one 2379; etcd grpc-proxy start --endpoints 127.0.0.1:2379 --listen-addr 127.0.0.1:23790 >/dev/null 2>&1 &
await 23790; cp etcd new; mv new etcd
$init -c alone.yaml
up two 3379; $init --endpoints localhost:2379 --path second; cat requorum.yaml
requorum check dcs --wait 0`).Exits(t, command.ExitOK, "/one\n", "1 of 1 members")
	for _, wrong := range []string{"deleted", "/two", "localhost:2379", "warning"} {
		if strings.Contains(r.Stdout+r.Stderr, wrong) {
			t.Errorf("%q is in %s", wrong, r)
		}
	}
}

// The certificates of an etcd with its own mount namespace are written with the paths of the host.
func TestInitWithPrivateMounts(t *testing.T) {
	t.Parallel()
	certs := etcdtest.NewCerts(t, t.TempDir())
	inPrivate(t, fmt.Sprintf(`
tls="--cert-file %s --key-file %s --trusted-ca-file"; scheme=https
as="unshare -m" up one 2379 $tls %s; $init; cat requorum.yaml; ! grep /proc/ requorum.yaml || exit 9
mkdir inside; printf 'mount -t tmpfs none inside; cp %[3]s inside/ca; exec "$@"' >container
as="unshare -m sh container" up two 3379 $tls $PWD/inside/ca
$init -c two.yaml --endpoints https://127.0.0.1:3379`, certs.Server.Cert, certs.Server.Key, certs.CA)).
		Exits(t, command.ExitUsage, "ca: "+certs.CA, "/one\n", "in its container")
}

// The trial of the README works without root in a directory of root, also after the data dir is lost.
func TestTrialWithoutRoot(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
as="setpriv --reuid 65534 --regid 65534 --clear-groups env HOME=$PWD"
up one 2379 --initial-advertise-peer-urls http://127.0.0.1:12379 --initial-cluster one=http://127.0.0.1:12379
$as $init; kill $!; wait $! || true; rm -r one
$as requorum restore dcs --yes; rm -r one.requorum
requorum restore dcs --plan --replace-healthy dcs`).Exits(t, command.ExitOK, "would run etcd as root")
}

// What init writes leads to a restore, and to a prune that saves the later write.
func TestInitLeadsToRestore(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string]string{
		"log in the data dir":         "--wal-dir $PWD/one/wal",
		"log at its default place":    "--wal-dir $PWD/one/member/wal",
		"name with spaces and a call": "--name 'a $(>ran) b'",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inPrivate(t, `
put() { exec 3<>/dev/tcp/127.0.0.1/2379; printf 'POST /v3/kv/put HTTP/1.0\nContent-Length: 14\n\n{"key":"%s"}' $1 >&3
	grep -q revision <&3; }
up one 2379 `+flags+`; put YWFh; $init; kill $!; wait $! || true; rm -r one
requorum restore dcs --yes; put YmJi; kill $(pgrep -x etcd); timeout 60 pidwait -x etcd || true
advice=$(requorum restore dcs --empty --yes 2>&1 | grep -o 'requorum -c .* --from .*' | tail -n 1)
eval "$advice --plan"; test ! -e ran
requorum restore dcs --at latest --yes; requorum runs prune dcs
requorum get dcs bbb --at $(requorum list dcs 2>&1 | awk '/is a safety copy/ {print $1}')`).Exits(t, command.ExitOK)
		})
	}
}

// init leaves out members that no configuration can have, so that backups work.
func TestInitWithUnusableName(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"a/b": "is no member's name", `$'a\033b'`: "complete members"} {
		inPrivate(t, "up one 2379 --name "+name+"; $init; requorum backup dcs").Exits(t, command.ExitOK, want)
	}
}

// config check warns of settings that have changed since init, if a restore would be refused with them.
func TestConfigCheckWarnsOfSettings(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
up one 2379; $init; kill $!; wait $! || true
mv one/member/wal wal; up one 2379 --wal-dir $PWD/wal --quota-backend-bytes 9000000; requorum config check`).
		Exits(t, command.ExitPartly, "failed: one: flags", "/wal", "another quota")
}

// A file that was edited since the start of etcd does not show its data dir.
func TestInitWithEditedFile(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
printf 'name: one\ndata-dir: %s/one\n' $PWD >etcd.yaml; up one 2379 --config-file $PWD/etcd.yaml
cp -a one copy; sed -i 's|/one|/copy|' etcd.yaml; $init || echo code $?; grep data_dir requorum.yaml`).
		Exits(t, command.ExitOK, "code 3", "/one\n", "a restore would NOT work", "would start it with")
}

// The etcd of another user on a member's port is neither the cluster nor a source of settings.
func TestStrangerOnThePort(t *testing.T) {
	t.Parallel()
	r := inPrivate(t, `
up one 2379; $init; kill $!; wait $! || true
as="setpriv --reuid 65534 --regid 65534 --clear-groups" up stranger 2379
requorum restore dcs --plan`).Exits(t, command.ExitRefused, "is taken by process", "not from a configured data dir")
	if all := r.Stdout + r.Stderr; strings.Contains(all, "is healthy") || strings.Contains(all, "runs on") {
		t.Error(r)
	}
}

// A gRPC proxy is no member.
func TestEndpointIsAProxy(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.putEach("/data/", 3)
	address := fmt.Sprint("127.0.0.1:", etcdtest.FreePort(t))
	proxy := etcdtest.NewProgram(t, filepath.Join(s.dir, "proxy.log"))
	proxy.Start(t, etcdtest.Binary(t, "etcd", etcdtest.Latest), "grpc-proxy", "start", "--listen-addr", address,
		"--endpoints", s.Endpoints()[0], "--data-dir", filepath.Join(s.dir, "proxy"))
	s.endpoints = []string{"http://" + address}
	s.configure()
	until(t, "a backup through the proxy", func() bool { return s.run("backup", "dcs").Code == command.ExitOK })
	s.run("show", "dcs", "latest").Exits(t, command.ExitOK, "etcd1", "etcd2", "etcd3")
	s.run("check", "dcs", "--wait", "0").Exits(t, 3, "gRPC proxy")
	s.run("config", "check").Exits(t, command.ExitOK, "gRPC proxy")
	s.run("-c", "new.yaml", "init", "dcs", "--endpoints", s.endpoints[0], "--store", "new", "--unencrypted").
		Exits(t, command.ExitError, "gRPC proxy")
	s.endpoints = s.Endpoints()
	s.configure()
	s.lose()
	s.restore()
}

// config check names the user of a certificate who may not take a snapshot.
func TestCertificateWithoutRootRole(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1, TLS: true, Version: etcdtest.V34}})
	client, ctx := s.Client(t), t.Context()
	_, _ = client.UserAdd(ctx, "root", "secret") // AuthEnable fails without it
	_, _ = client.UserGrantRole(ctx, "root", "root")
	if _, err := client.AuthEnable(ctx); err != nil {
		t.Fatal(err)
	}
	s.run("config", "check").Exits(t, command.ExitUsage, `user "client" lacks the root role`)
}

// serve does not alert about the cluster id that a restore has changed.
func TestServeKnowsItsRestore(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.putEach("/data/", 3)
	s.backup()
	port := etcdtest.FreePort(t)
	s.replace("spool_dir:", fmt.Sprintf("serve: {listen: '127.0.0.1:%d', watch: 1s}\nspool_dir:", port))
	s.start("serve")
	sees := func(clusterID string) (alerts string) {
		until(t, "serve to see "+clusterID, func() bool {
			return strings.Contains(page(port, "/api/v1/clusters/dcs/observation"), clusterID)
		})
		return page(port, "/api/v1/alerts")
	}
	sees(s.backup().ClusterID)
	s.lose()
	if alerts := sees(s.restore().ClusterID); strings.Contains(alerts, "cluster id changed") {
		t.Error(alerts)
	}
}

// Two addresses of one directory are not two disks, as when a configuration is used on another member's machine.
func TestTwoMembersInOneDirectory(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.backup()
	s.Stop(t)
	tool(t, "rm", "-r", s.Members[0].DataDir)
	tool(t, "ln", "-s", s.Members[1].DataDir, s.Members[0].DataDir)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitError, "is also the data dir of "+s.Members[0].Name)
}

// etcd's open files are elsewhere if the directory member is a link. The data dir is the one that etcd was given.
func TestInitWithLinkedMember(t *testing.T) {
	t.Parallel()
	inPrivate(t, `mkdir -p one big/member; ln -s ../big/member one/member; up one 2379; $init
grep 'data_dir: .*/one$' requorum.yaml`).Exits(t, command.ExitOK)
}

// init writes where a link in memory leads, and warns of what its start command cannot do without.
func TestInitWithPathsInMemory(t *testing.T) {
	t.Parallel()
	inPrivate(t, `mkdir run; mount -t tmpfs none run; ln -s ../real run/link; mkdir -m 700 real
up one 2379 --data-dir $PWD/run/link --log-outputs /dev/stderr,run/log
$init 2>&1 | grep "one uses paths that a reboot.*: .*/run/link, $PWD/run/log$"
grep "data_dir: $PWD/real$" requorum.yaml`).Exits(t, command.ExitOK)
}

// The failure of the only store is one message, which points at the disk.
func TestLastErrorNamesMissingDisk(t *testing.T) {
	t.Parallel()
	inPrivate(t, `up one 2379; $init
sed -i "s|$PWD/b|$PWD/away/b|" requorum.yaml
requorum backup 2>said || echo "exit code $?"; cat said
tr -s '\n ' ' ' <said | grep "^requorum: store main: .*no such bucket or directory (is the disk mounted?)"`).
		Exits(t, command.ExitOK, "exit code 1\n")
}

// A store below a missing mount of fstab is neither written nor taken for empty, whichever way the call names it.
func TestStoreOnMissingDisk(t *testing.T) {
	t.Parallel()
	inPrivate(t, `mount -t tmpfs none /etc; echo "/dev/sdb $PWD/b ext4 nofail 0 2" >/etc/fstab
mkdir b disk; ln -s b link; mount --bind disk b; up one 2379; $init; umount b
ends() { code=0; requorum "${@:2}" || code=$?; echo "== ${@:2}: $code"; test $code = $1; test -z "$(ls -A b)"; }
spool="--spool-dir s --allow-tmpfs-spool"
ends 1 backup; ends 1 list; ends 3 check; ends 2 config check
ends 1 backup --store b/new $spool; ends 1 backup --store link/new $spool
ends 3 backup --store b/new --store other $spool; test -n "$(find other -name manifest.json)"
mount --bind disk b; requorum backup; requorum check
umount b; : >/etc/fstab; requorum backup --store b/new $spool`).
		Exits(t, command.ExitOK, "/b is in /etc/fstab, but is not mounted")
}

// The etcd of a container has the same path for its data dir. It is neither stopped nor waited for. The store is in
// memory, which init warns of.
func TestContainerWithTheSamePath(t *testing.T) {
	t.Parallel()
	inPrivate(t, `mkdir -m 700 one inner t; mount -t tmpfs t t; init=${init/store b/store /proc/self/cwd/t/b}; up one 2379
unshare -mnpf sh -c "ip link set lo up; mount --bind inner one; etcd --data-dir $PWD/one 2>inner.log" &
for i in $(seq 600); do grep -qs "ready to serve client" inner.log && break; sleep .1; done
$init --endpoints 127.0.0.1:2379; grep -q "$PWD/t/b" requorum.yaml
requorum restore dcs --yes --replace-healthy dcs; kill -0 $!`).Exits(t,
		command.ExitOK, "a reboot deletes its backups")
}

// etcd was moved to another wal_dir, and the configuration still leads to the old log.
func TestOutdatedLogProvesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	wal := filepath.Join(s.Members[0].DataDir, "member", "wal")
	s.backup()
	s.Stop(t)
	tool(t, "cp", "-a", wal, s.dir+"/old")
	s.Start(t)
	s.putEach("/later/", 3)
	s.Stop(t)
	tool(t, "rm", "-r", wal)
	tool(t, "mv", s.dir+"/old", wal)
	if r := s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK, "is wal_dir wrong?"); strings.Contains(r.Stdout,
		"restored to its last entry") {
		t.Errorf("the old log proves the RPO:\n%s", r)
	}
}

// etcd was restarted in another spelling. It is found by its data dir, but not by commands that match its arguments.
func TestCommandsMissTheirEtcd(t *testing.T) {
	t.Parallel()
	const restart = `
up one 2379; $init; kill $!; wait $! || true
etcd --name one --data-dir $PWD/one/ --listen-peer-urls http://127.0.0.1:12379 2>log &
await 2379
`
	const addCommands = `
find="pgrep -f 'etcd.*/one[ ]--'"
sed -i "s|^\( *\)start: .*|&\n\1stop: kill \$($find)\n\1status: $find|" requorum.yaml
`
	const restore = "requorum restore dcs --replace-healthy dcs --yes"
	const findEtcd = ` >shown; cat shown
grep -q 'ready to serve' one.requorum/start.log; grep -q "(pid $(pgrep -x etcd))" shown`

	inPrivate(t, restart+restore+" -v"+findEtcd).
		Exits(t, command.ExitOK, "then took a new backup", "/one.requorum/start.log")
	inPrivate(t, restart+addCommands+restore).
		Exits(t, command.ExitError, "nothing was changed", "stop commands do not find it")
}

// etcd has only stopped, and no restore has made a place for its output. A state directory would keep other users out.
func TestRepairKeepsTheLogOfAStartedEtcd(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
up one 2379; $init; kill $!; wait $! || true
TMPDIR=$PWD requorum repair --yes >shown; cat shown; test ! -e one.requorum
grep -q 'ready to serve' $(grep -o '/.*/requorum-start-.*' shown); grep -q "(pid $(pgrep -x etcd))" shown

kill $(pgrep -x etcd); timeout 60 pidwait -x etcd || true
sed -i "s|^\( *start: .*\) &'$|\1 2>own.log \&'|" requorum.yaml
TMPDIR=$PWD requorum repair --yes`).Exits(t, command.ExitOK, "etcd is started on one", "/own.log")
}

// An etcd that root starts writes files that the owner of its data cannot open.
func TestRepairWarnsOfAStartAsRoot(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
up one 2379; $init; kill $!; wait $! || true; chown -R nobody one
requorum repair --plan`).Exits(t, command.ExitOK, "warning: one: the start command would run etcd as root")
}

// Root has restored the etcd of an ordinary user, whose next repair must not end without a remedy.
func TestRepairAfterTheRestoreOfAnotherUser(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
as='setpriv --reuid nobody --regid nogroup --clear-groups'; chown nobody .
up one 2379; $as $init; kill $!; wait $! || true; mkdir -m 711 one.requorum
$as requorum repair --yes 2>&1 || true
$as mv one.requorum aside; TMPDIR=$PWD $as requorum repair --yes`).
		Exits(t, command.ExitOK, "another user has restored this member", "is repaired")
}

// One failed disk must not take etcd's data and all its backups without a warning.
func TestInitWarnsOfAStoreOnTheDiskOfEtcd(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
up one 2379; mkdir other; mount -t tmpfs none other
warned() { name=$1; shift; mkdir $name; echo $name: $(cd $name; "$@" 2>&1 | grep -c 'on the same disk as'); }
warned beside $init
warned apart ${init/--store b/--store ../other/b}
warned both $init --store ../other/c; ls */requorum.yaml`).
		Exits(t, command.ExitOK, "beside: 1", "apart: 0", "both: 0", "apart/requorum.yaml", "both/requorum.yaml")
}

// A monitoring user cannot enter the data dir of a stopped member, and must not call it empty.
func TestCheckWithoutRights(t *testing.T) {
	t.Parallel()
	r := inPrivate(t, `
for i in 1 2 3; do all+=,m$i=http://127.0.0.1:1237$i; done
for i in 1 2 3; do
	c=http://127.0.0.1:237$i; p=http://127.0.0.1:1237$i
	etcd --name m$i --data-dir $PWD/m$i --listen-client-urls $c --advertise-client-urls $c --listen-peer-urls $p \
		--initial-advertise-peer-urls $p --initial-cluster ${all#,} 2>>log &
done
for i in $(seq 600); do [ $(grep -c "ready to serve client" log) = 3 ] && break; sleep .1; done
$init; kill $!; wait $! || true; chmod -R a+rX requorum.yaml b
setpriv --reuid nobody --regid nogroup --clear-groups requorum check dcs`).Exits(t, 1, "member m3 is stopped")
	if strings.Contains(r.Stdout, "do not start") {
		t.Errorf("the member is taken for lost:\n%s", r)
	}
}

// A new name adds a cluster with the stores and keys of the first one. A mistyped name adds nothing.
func TestInitAddsCluster(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
up one 2379; ${init/unencrypted/encrypt}; cp requorum.yaml first
requorum init --cron && exit 9
requorum init dsc || echo "code $?"; cmp first requorum.yaml
up two 3379; requorum init events --endpoints http://127.0.0.1:3379
sed /capture:/d first >cron.yaml; requorum -c cron.yaml init --cron --endpoints http://127.0.0.1:3379 && exit 9
up three 4379; requorum init third --endpoints http://127.0.0.1:4379 --store b --store c --unencrypted
diff first requorum.yaml | grep '^<' && exit 9
grep -c identity_file requorum.yaml; grep 'stores: ' requorum.yaml; requorum verify events; requorum config check`).
		Exits(t, command.ExitOK, "has this etcd already, as dcs", "code 2", "events: took backup", "third: took backup",
			"lead to another cluster than dcs", `"capture: 0s" in requorum.yaml`, "`requorum repair events`",
			"2\n    stores: [main]\n    stores: [main]\n    stores: [main, store2]\n", "ok, 3 clusters, 2 stores")
}

// After a plain init, --cron asks before it gives up the writes between backups.
func TestInitSwitchesToCron(t *testing.T) {
	t.Parallel()
	need.Programs(t, "script")
	inPrivate(t, `
up one 2379; $init; cp requorum.yaml first
answer() { echo $1 | script -qec 'requorum init --cron --share-secrets' /dev/null; }
answer no || echo "declined: $?"; cmp first requorum.yaml
answer yes; grep capture: requorum.yaml; requorum check dcs`).
		Exits(t, command.ExitOK, "declined: 2", "backup dcs --refuse-held", "capture: 0s", "0 problems")
}

// If etcd advertises a URL of another network, init writes the one that works.
func TestInitWithUnreachableURL(t *testing.T) {
	t.Parallel()
	r := inPrivate(t, `
up one 2379 --advertise-client-urls http://127.0.0.9:2379 \
	--listen-client-urls http://127.0.0.2:2379,http://127.0.0.1:2379 \
	--initial-advertise-peer-urls http://127.0.0.3:12379 --listen-peer-urls http://127.0.0.3:12379 \
	--initial-cluster one=http://127.0.0.3:12379
$init --endpoints http://127.0.0.2:2379; cat requorum.yaml; requorum check dcs; kill $!; wait $! || true; rm -r one
requorum restore dcs --yes`).Exits(t, command.ExitOK, "client_url: http://127.0.0.2:2379", "OK: dcs",
		"a restore would work")
	if strings.Contains(r.Stdout+r.Stderr, "warning") {
		t.Errorf("there is a warning in %s", r)
	}
}

// Without --endpoints, restore-keys meets the etcd of this machine, which can be the wrong cluster.
func TestRestoreKeysWithForgottenEndpoints(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
up one 2379; up two 3379 --initial-advertise-peer-urls http://127.0.0.1:13379
spool="--spool-dir s --allow-tmpfs-spool"
requorum backup stage --store b --endpoints 127.0.0.1:3379 $spool
requorum restore-keys stage --all-keys --store b --yes $spool`).
		Exits(t, command.ExitRefused, "the etcd on this machine is not cluster stage", "--endpoints URL")
}
