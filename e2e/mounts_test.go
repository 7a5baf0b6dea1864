package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// besideShare is inPrivate with an etcd, and a configuration with two directories: far, on a share, and then near. The
// file faults controls the share, see internal/etcdtest/share. ends runs a command that must end with an exit code, and
// keeps its output as a file with the name of the command. has looks for a text in such a file.
func besideShare(t *testing.T, script string) command.Result {
	t.Helper()
	need.Root(t)
	if _, err := os.Stat("/dev/fuse"); err != nil {
		need.Missing(t, "needs FUSE: %v", err)
	}

	share := filepath.Join(t.TempDir(), "share")
	command.Run(t, command.Options{Dir: ".."}, "go", "build", "-buildvcs=false", "-ldflags=-s", "-o", share,
		"./internal/etcdtest/share").Exits(t, command.ExitOK)

	return inPrivate(t, fmt.Sprintf(`mkdir export mnt; %s $PWD/export $PWD/mnt $PWD/faults &
for i in $(seq 600); do grep -q " $PWD/mnt " /proc/mounts && break; sleep .1; done
up one 2379; etcd=$!
requorum init dcs --store mnt/far --store near --unencrypted --spool-dir s --allow-tmpfs-spool
ends() {
	code=0; requorum "${@:2}" >$2 2>&1 || code=$?
	echo "== ${@:2}: $code"; cat $2; test $code = $1
}
has() { tr -s '\n ' ' ' <$1 | grep -q "$2"; }
silent="no answer came for 15s"
`, share)+script)
}

// A mount that hangs is like a silent bucket: each command ends, names it, and uses the other store.
func TestHungMount(t *testing.T) {
	t.Parallel()
	besideShare(t, `echo hang >faults
ends 3 backup & backup=$!
ends 3 status --wait 0 & status=$!
ends 2 config check; wait $backup; wait $status
has backup "waiting for the file system of $PWD/mnt/far"; has backup "in store store2,"
for said in backup status config; do has $said "$silent"; done
head -1 status | grep ^UNKNOWN`).Exits(t, command.ExitOK)
}

func TestRepairBesideHungMount(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	besideShare(t, `echo hang >faults; kill -9 $etcd; wait $etcd || true
ends 3 repair --yes; has repair "waiting for the file system"; has repair "etcd is started on one"; await 2379`).Exits(t, command.ExitOK)
}

// The upload goes to the other store. A hung write does not keep child processes from starting.
func TestMountHangsDuringUpload(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	besideShare(t, `echo hang-write >faults
requorum backup >backup 2>&1 & backup=$!
for i in $(seq 1200); do has backup "in store store2," && break; sleep .1; done
cat backup; has backup "in store store2,"; has backup "$silent"
rm faults; wait $backup || test $? = 3; ends 0 backup; ends 0 verify`).Exits(t, command.ExitOK)
}

// The service takes backups into the other store without blocking further threads, and returns to the mount.
func TestServiceBesideHungMount(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	besideShare(t, `requorum serve >served 2>&1 & service=$!
fail() { cat served; echo "FAILED: $*"; grep -H . /proc/$service/task/*/wchan; exit 1; }
count() { find $1 -name 'manifest*' | wc -l; }
backs_up_to() {
	before=$(count $1)
	for i in $(seq 60); do kill -USR1 $service; sleep 2; test $(count $1) -gt $before && return; done
	fail "$1 had $before backups, and has $(count $1)"
}
blocked() { grep -l request_wait_answer /proc/$service/task/*/wchan | wc -l; }
# A signal wakes a blocked thread, which one look misses until the thread has had its turn on a processor.
most_blocked() { for i in $(seq 20); do blocked; sleep .1; done | sort -n | tail -1; }
reload() { kill -HUP $service; sleep 1; backs_up_to near; echo "blocked after a reload: $(blocked)"; }

for i in $(seq 600); do grep -q "status page" served && break; sleep .1; done
grep -q "status page" served || fail "the service does not listen"
backs_up_to export/far

echo hang >faults
for i in $(seq 600); do grep -q "$silent" served && break; kill -USR1 $service; sleep 1; done
grep -q "$silent" served || fail "the service has not logged: $silent"
echo "blocked at the first error: $(blocked)"

# A backup that was under way can still close its files, and each of them blocks a thread. The next backup follows that.
reload; first=$(most_blocked)
test $first -gt 0 || fail "no thread is blocked in the share"
reload; reload; reload; later=$(blocked)
test $later -le $first || fail "$first threads were blocked, and now $later are"

rm faults; backs_up_to export/far
for i in $(seq 600); do test $(blocked) = 0 && exit; sleep .1; done # a request that gets its answer waits there too
fail "$(blocked) threads are still blocked"`).Exits(t, command.ExitOK)
}

// A share that stalls and then answers is no reason for a mail: cron's line discards what the backup waits for.
func TestStallSendsNoMail(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	besideShare(t, `echo hang >faults
requorum backup dcs --refuse-held >discarded 2>mailed & backup=$!
for i in $(seq 600); do cat discarded mailed | grep -q waiting && break; sleep .1; done
rm faults; code=0; wait $backup || code=$?
echo "exit code $code"; tail discarded mailed
test $code = 0; test ! -s mailed; has discarded "waiting for the file system"`).Exits(t, command.ExitOK)
}

// A sync that takes longer than the wait for a silent store is waited for, because the mount answers.
func TestSlowMount(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	besideShare(t, `echo slow >faults; ends 0 backup; has backup "in stores main and"`).Exits(t, command.ExitOK)
}

func TestMountWithoutLinks(t *testing.T) {
	t.Parallel()
	besideShare(t, `echo no-links >faults; ends 0 backup; has backup "in stores main and"; ends 0 verify
echo no-links no-rename >faults; ends 2 config check; has config "can neither link nor rename"
test -z "$(find export -name '.probe-*')"`).Exits(t, command.ExitOK)
}

// An empty mount point is refused on each file system of the system, and on any other if fstab has the mount.
func TestMountPointOnSeparateDisk(t *testing.T) {
	t.Parallel()
	inPrivate(t, `mount -t tmpfs none /etc; mount -t tmpfs none /var/log; mkdir data; mount -t tmpfs none data
up one 2379; $init; echo "server:/x $PWD/data/nfs nfs nofail" >/etc/fstab
for point in /var/log/nfs $PWD/data/nfs; do
	mkdir $point; sed "s|path: $PWD/b|path: $point/b, mounted: true|" requorum.yaml >mounted.yaml
	if requorum -c mounted.yaml backup 2>said; then false; fi
	grep -E "is the disk mounted|is not mounted" said; test -z "$(ls -A $point)"
	mount -t tmpfs none $point; requorum -c mounted.yaml backup
done`).Exits(t, command.ExitOK)
}

// init marks a store on a share, so that nothing is written below its mount point. A copy of its backups at the same
// path is accepted on a new machine.
func TestInitMarksStoreOnShare(t *testing.T) {
	t.Parallel()
	besideShare(t, `grep 'main: .*mounted: true' requorum.yaml; test $(grep -c 'mounted: true' requorum.yaml) = 1
cp requorum.yaml before; ends 0 init dcs --store mnt/far --store near; cmp before requorum.yaml
umount mnt; ends 3 backup; has backup "is the disk mounted"; test -z "$(ls -A mnt)"
ends 3 status --wait 0; has status "is the disk mounted"
ends 2 init dcs; has init "mount its disk"; has init "resolve that, then"
cp -a export/far mnt; mkdir new; cd new; ends 0 config recover dcs --store ../mnt/far; has config "on no separate disk"
grep mnt/far requorum.yaml; if grep 'mounted: true' requorum.yaml; then false; fi`).Exits(t, command.ExitOK)
}

// A store that has become read-only gets one message, with the cause and the remedy.
func TestReadOnlyStore(t *testing.T) {
	t.Parallel()
	inPrivate(t, `mkdir b; mount -t tmpfs none b; up one 2379; $init; mount -o remount,ro b
if requorum backup 2>said; then false; fi
cat said; head -1 said | grep '^requorum: '; tr -s '\n ' ' ' <said`).
		Exits(t, command.ExitOK, "read-only file system", "with the option rw", "first: make the read-only file system")
}

// The daily check names spool_dir, also in the result that it stores, although it uses another path to that volume.
func TestDailyCheckNamesItsSpool(t *testing.T) {
	t.Parallel()
	inPrivate(t, `mkdir s; mount -t tmpfs none s; up one 2379; $init; mount -o remount,size=32m s
if requorum check-readiness >daily 2>&1; then false; fi
if requorum check --wait 0 >stored 2>&1; then false; fi
cat daily stored; grep "spool_dir $PWD/s has" daily; grep "spool_dir $PWD/s has" stored
if grep /proc/ daily stored; then false; fi`).Exits(t, command.ExitOK)
}

// Plain text begins on a share that ignores modes only on request, as in a bucket. A plain job that runs there goes on.
func TestShareThatIgnoresModes(t *testing.T) {
	t.Parallel()
	besideShare(t, `rm requorum.yaml
flags="dcs --endpoints 127.0.0.1:2379 --spool-dir s --allow-tmpfs-spool --store"
ends 0 backup $flags mnt/running
echo no-modes >faults
ends 0 backup $flags mnt/running
ends 14 backup $flags mnt/new; test ! -e mnt/new
ends 0 backup $flags mnt/new --unencrypted; ends 0 backup $flags mnt/new
ends 0 keygen --file key; ends 0 backup $flags mnt/sealed --recipient $(grep -om1 'age1[a-z0-9]*' key)

cat >requorum.yaml <<END
stores: {near: {file: $PWD/near}, far: {file: $PWD/mnt/copy}}
clusters: {dcs: {endpoints: ["http://127.0.0.1:2379"], stores: [near, far]}}
END
ends 14 copy dcs --to far; test -z "$(find export/copy -name db.zst)"
ends 0 copy dcs --to far --unencrypted
test -z "$(find export -name '.probe-*')"`).Exits(t, command.ExitOK)
}
