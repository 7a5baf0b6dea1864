package e2e

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// withOldMachine runs a script in the empty home of a successor, while the old machine m1 serves at 10.9.0.1. replace
// ends that machine, and starts an empty etcd n1 at 10.9.0.2. The rebuild must bring the old key there.
func withOldMachine(t *testing.T, script string) command.Result {
	t.Helper()
	return inPrivate(t, `ctl=`+etcdtest.Binary(t, "etcdctl", etcdtest.Latest)+` top=$PWD
boot() {
	ip address add $2/32 dev lo
	etcd --name $1 --data-dir $top/data --listen-client-urls http://$2:2379 --advertise-client-urls http://$2:2379 \
		--listen-peer-urls http://$2:2380 --initial-advertise-peer-urls http://$2:2380 \
		--initial-cluster $1=http://$2:2380 >>$top/log 2>&1 &
	pid=$!
	timeout 2m sh -c "until $ctl --endpoints $2:2379 endpoint health >/dev/null 2>&1; do sleep .1; done"
}
stop() { kill $pid; wait $pid || true; }
replace() { stop; rm -r $top/data; ip address del 10.9.0.1/32 dev lo; boot n1 10.9.0.2; }
repair="requorum repair --store $top/store --identity-file requorum.key"
answered="$repair --yes --fenced m1 --successor m1=n1@10.9.0.2"

boot m1 10.9.0.1; $ctl --endpoints 10.9.0.1:2379 put /app/key before-the-loss
mkdir store old new; cd old
requorum init dcs --store $top/store --encrypt --spool-dir $top/spool --allow-tmpfs-spool
cd ../new; cp ../old/requorum.key .
`+script+`
grep -e name: -e _url: requorum.yaml; $ctl --endpoints 10.9.0.2:2379 get /app/key`).Exits(t, command.ExitOK,
		"m1 becomes n1", "name: n1", "peer_url: http://10.9.0.2:2380", "before-the-loss")
}

// The successor has another name and address, and an empty etcd runs there. It gets the data only when the old machine
// is off, and a person has answered. The plan shows the new start command. The flag can be repeated.
func TestRebuildOnASuccessor(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.CI)
	withOldMachine(t, `
$answered || echo "while the old machine serves: $?"
replace
$repair --successor other=10.9.0.2 || echo "an unknown member: $?"
$repair --successor m1=10.9.0.2:2379 || echo "a port: $?"
$repair --yes --successor m1=n1@10.9.0.2 || echo "unanswered: $?"
$answered`).Exits(t, command.ExitOK,
		"while the old machine serves: 14", "still answers at http://10.9.0.1:2379", "an unknown member: 2", "a port: 2",
		"etcd is started by", "n1=http://10.9.0.2:2380", "unanswered: 14", "--fenced m1",
		"set aside the empty one", "dcs is rebuilt")
}

// The etcd of the successor has run, and is stopped. Its installer has added a user, and no key.
func TestRebuildOnAStoppedSuccessor(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	withOldMachine(t, `
replace; $ctl --endpoints 10.9.0.2:2379 user add installer:secret; stop
$answered`).Exits(t, command.ExitOK, "dcs is rebuilt")
}

// A client has written to the successor, which is then at the revision of the backup. That is no healthy cluster.
func TestRebuildOnASuccessorWithKeys(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	withOldMachine(t, `
replace; $ctl --endpoints 10.9.0.2:2379 put /other/key written; stop
$answered 2>refusal || echo "with a key: $?"; cat refusal
$(grep '^ *requorum .*restore dcs' refusal) --yes
$answered`).Exits(t, command.ExitOK, "with a key: 14", "another cluster than the one in the backups", "dcs is healthy")
}

// The restore fails, and a client writes to the successor before the command is repeated. That is no rebuilt cluster.
func TestRebuildAfterAFailedRestore(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	withOldMachine(t, `
replace
$answered --from file:$top/log || echo "the restore has failed"; grep new_machines requorum.yaml.rebuild
$ctl --endpoints 10.9.0.2:2379 put /other/key written
$answered 2>refusal || echo "with a key: $?"; cat refusal
$(grep '^ *requorum .*restore dcs' refusal) --yes
$answered`).Exits(t, command.ExitOK,
		"the restore has failed", "with a key: 14", "another cluster than", "dcs is rebuilt")
}

// The etcd of the successor reads a file, which has another name than the old machine had.
func TestRebuildAdoptsTheNameInAFile(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	withOldMachine(t, `
settings() {
	printf '%s\n' "name: $1" "data-dir: $top/data" "initial-cluster: $1=http://$2:2380" \
		"listen-client-urls: http://$2:2379" "advertise-client-urls: http://$2:2379" \
		"listen-peer-urls: http://$2:2380" "initial-advertise-peer-urls: http://$2:2380" >$top/etcd.yml
}
cd ../old; sed -i "/start:/s| --name [^&]*| --config-file $top/etcd.yml |" requorum.yaml
settings m1 10.9.0.1; grep config-file requorum.yaml; requorum backup dcs; cd ../new
replace; stop; settings n1 10.9.0.2
$repair --yes --fenced m1 --successor m1=10.9.0.2`).Exits(t, command.ExitOK, "dcs is rebuilt")
}

// The old machine is not reached, so the person is asked for its successor. The etcd there knows its name.
func TestRebuildAsksForTheSuccessor(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	keyboard, terminal := command.OpenTerminal(t)
	if _, err := keyboard.WriteString("10.9.0.2\nyes\ndcs\n"); err != nil {
		t.Fatal(err)
	}

	withOldMachine(t, `
replace
elsewhere() { unshare -u sh -c "hostname successor; exec $repair"; }
elsewhere </dev/null || echo "without a terminal: $?"
elsewhere <`+terminal).Exits(t, command.ExitOK,
		"without a terminal: 1\n", "--successor m1=ADDRESS", "Address of the new machine for m1", "dcs is rebuilt")
}
