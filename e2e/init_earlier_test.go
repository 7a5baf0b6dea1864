package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The tests of this file are about backups by flags from before init. They have the cluster name default.

const storeFlags = "flags='--store b --spool-dir s --allow-tmpfs-spool'"

// The retention of init may delete an earlier backup only if a person agrees, and no job writes beside the service.
func TestInitAfterBackupsByFlags(t *testing.T) {
	t.Parallel()
	const (
		backup = "requorum backup $flags"
		twice  = backup + "; " + backup
		serve  = `requorum serve $flags 2>served &
for i in $(seq 600); do ls b/default/runs | grep -q watch && ls b/default/runs | grep -q backup && break; sleep .1; done
kill $!; wait $!`
		sealed  = backup + " --recipient $(requorum keygen -f other.key 2>&1 | grep -o -m 1 'age1[a-z0-9]*')"
		foreign = "up two 2479; " + backup + " --endpoints 127.0.0.1:2479"

		joined = `backups of cluster "default"`
		apart  = "backups of 2 clusters"
	)

	for name, c := range map[string]struct {
		before, arguments, answers string
		asks, warns                bool
		listed                     string
	}{
		"yes":            {before: backup, answers: "y yes", asks: true, listed: joined},
		"no":             {before: backup, answers: "y no", asks: true, listed: apart},
		"only Enter":     {before: backup, answers: "y ''", asks: true, listed: apart},
		"a script":       {before: backup, arguments: "--encrypt", answers: "yes", listed: apart},
		"a name":         {before: backup, arguments: "etcd", answers: "y yes", listed: apart},
		"an earlier key": {before: sealed, answers: "y yes", listed: apart},
		"another etcd":   {before: foreign, answers: "y yes", listed: apart},
		"cron":           {before: twice, answers: "y yes", warns: true, listed: apart},
		"serve":          {before: serve, answers: "y yes", warns: true, listed: apart},
		"cron, one name": {before: twice, arguments: "default", answers: "y", warns: true, listed: joined},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			need.Programs(t, "script")

			shown := inPrivate(t, "up one 2379; "+storeFlags+"\n"+c.before+`
init="requorum init $flags --endpoints 127.0.0.1:2379 `+c.arguments+`"
printf '%s\n' `+c.answers+` | script -qec "stty cols 80; REQUORUM_DETAIL= $init" /dev/null
requorum list --store b`).Exits(t, command.ExitOK, c.listed).Stdout

			if strings.Contains(shown, "already has one backup") != c.asks {
				t.Errorf("whether init asks must be %v:\n%s", c.asks, shown)
			}
			if strings.Contains(shown, "earlier backups of this etcd") != c.warns {
				t.Errorf("whether init warns must be %v:\n%s", c.warns, shown)
			}
			if strings.Contains(shown, "--allow-unsigned") {
				t.Errorf("init shows a note that needs no action:\n%s", shown)
			}
		})
	}
}

// check names a job from before init only while that job stores the same etcd after the configuration's last backup.
func TestCheckNamesAJobByFlags(t *testing.T) {
	t.Parallel()
	inPrivate(t, storeFlags+`
problems() { echo $1: $(requorum check dcs -o json | grep -c '"two_services"'); }
up one 2379; requorum backup $flags; $init; problems earlier
up two 2479; sleep 1; requorum backup $flags --endpoints 127.0.0.1:2479; problems foreign
sleep 1; requorum backup $flags; problems running
sleep 1; requorum backup dcs; problems stopped`).
		Exits(t, command.ExitOK, "earlier: 0", "foreign: 0", "running: 1", "stopped: 0")
}

// earlierSetUp begins a script with a backup by flags, and init after it. captured waits until the changes of a cluster
// are stored up to a revision. follow runs the export and the restore that a message offers.
func earlierSetUp(t *testing.T) string {
	t.Helper()
	return storeFlags + `
PATH=$PATH:` + filepath.Dir(etcdtest.Binary(t, "etcdctl", etcdtest.Latest)) + `
captured() { for i in $(seq 600); do find b/$1 -name "*000$2-*" | grep -q changes && return; sleep .1; done; false; }
serve() { requorum serve "$@" 2>served & for i in $(seq 600); do grep -q 'captured' served && break; sleep .1; done; }
follow() { grep -e '^ *requorum export' -e '^ *requorum restore.*--from' $1 | sed "/export/s/$/ $spool/" | bash -e; }
spool='--spool-dir s --allow-tmpfs-spool'
values() { echo values: $(etcdctl get --prefix '' --print-value-only).; }
up one 2379; etcd=$!
etcdctl put changed before; etcdctl put deleted before; requorum backup $flags; $init
`
}

// A job from before init goes on, and the new service was never started.
func TestRestoreNamesLaterWritesOfAJob(t *testing.T) {
	t.Parallel()
	const writes = "etcdctl put changed later; etcdctl del deleted; "
	for name, job := range map[string]string{
		"cron": writes + "requorum backup $flags",
		"cron with a key": writes + "flags+=\" --recipient $(requorum keygen -f job.key 2>&1 | " +
			"grep -o -m 1 'age1[a-z0-9]*')\"; requorum backup $flags",
		"serve":            "serve $flags; " + writes + "captured default 5; sleep 1",
		"cron with a name": writes + "requorum backup old $flags",
		"cron with a path": writes + "requorum backup old $flags --path team/etcd",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := inPrivate(t, earlierSetUp(t)+job+`
kill $etcd; wait $etcd || true; rm -r one
requorum repair --yes >shown 2>&1; cat shown
requorum backup $flags || true
eval $(grep 'requorum export' shown | sed s/KEY_FILE_OF_THAT_JOB/job.key/) --spool-dir s --allow-tmpfs-spool
eval $(grep 'requorum restore .*--from' shown) --yes 2>&1
values`).Exits(t, command.ExitOK, "values: later.")

			if n := strings.Count(r.Stdout, "has stored later writes"); n != 1 {
				t.Errorf("the warning is shown %d times, and only the repair needs it:\n%s", n, r.Stdout)
			}
		})
	}
}

// A restore into a data dir asks nothing, so it refuses. Both of its offers work. A script's plan warns.
func TestRestoreIntoDataDirRefusesToLoseLaterWrites(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ offer, values string }{
		"the later state": {`-e '^ *requorum export' -e --from`, "values: later."},
		"its own state":   {`-e '-q --at'`, "values: before before."},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inPrivate(t, earlierSetUp(t)+`
etcdctl put changed later; etcdctl del deleted; requorum backup $flags
kill $etcd; wait $etcd || true; rm -r one
echo plan: $(requorum restore dcs --plan -q -o json 2>&1 >/dev/null | grep -c 'has stored later writes')
requorum restore --data-dir one -q >refused 2>&1 || echo refused: $?; cat refused; test ! -e one
grep `+c.offer+` refused | sed '/export/s/$/ --spool-dir s --allow-tmpfs-spool/' | bash -e >shown
up one 2379
eval $(grep -e --finish shown); values`).Exits(t, command.ExitOK, "plan: 1", "refused: 14", c.values)
		})
	}
}

// A person names the cluster of the first backup by flags, although the configuration has gone on under another name.
func TestRestoreOfTheOutdatedName(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
etcdctl put changed later; etcdctl del deleted; requorum backup dcs
kill $etcd; wait $etcd || true; rm -r one
requorum restore default $flags --data-dir one >refused 2>&1 || echo refused: $?; cat refused; test ! -e one
eval $(grep '^ *requorum restore dcs' refused) >shown
up one 2379
eval $(grep -e --finish shown); values`).Exits(t, command.ExitOK, "refused: 14", "values: later.")
}

// A restore gives etcd a new ID. After the next loss, a person takes the name from the old runbook.
func TestRestoreOfTheOutdatedNameAfterARestore(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
kill $etcd; wait $etcd || true; rm -r one
requorum repair --yes; etcdctl put changed later; requorum backup dcs
kill $(pgrep -x etcd); timeout 60 pidwait -x etcd || true
requorum restore default $flags --data-dir new --plan 2>&1 || echo refused: $?`).
		Exits(t, command.ExitOK, "refused: 14", "requorum restore dcs")
}

// The old job runs on another machine, so it can also be that of a twin. The restore goes on, and its offer works.
func TestRestoreWarnsOfAJobOnAnotherMachine(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
kill $etcd; wait $etcd || true; rm -r one b; ip address add 10.9.0.1/32 dev lo
own() { up one 2379 --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://10.9.0.1:2379; etcd=$!; }
own; etcdctl put changed before; requorum backup new $flags
etcdctl put changed later; unshare -u bash -ec "echo other >/proc/sys/kernel/hostname; requorum backup old $flags"
kill $etcd; wait $etcd || true; rm -r one requorum.yaml
requorum restore new $flags --data-dir one -q 2>warned; cat warned; rm -r one
follow warned; own; values`).Exits(t, command.ExitOK, `cluster "old", which the machine "other" backs up`,
		"Then delete revision-3.db, which is not encrypted.", "values: later.")
}

// Other refusals offer the newest backup by its ID. Such a call is not refused again, but it warns.
func TestRestoreOfTheNewestBackupWarnsOfLaterWrites(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
ids() { grep -o 'backup b[a-z0-9]*' | cut -d ' ' -f 2; }
older=$(requorum backup dcs | ids); etcdctl put changed between; newest=$(requorum backup dcs | ids)
etcdctl put changed later; etcdctl del deleted; requorum backup old $flags
kill $etcd; wait $etcd || true; rm -r one
requorum restore dcs --data-dir two --at $older 2>warned; echo older: $(grep -c 'has stored later writes' warned)
requorum restore dcs $flags --data-dir one --at $newest 2>warned; cat warned; rm -r one
follow warned; up one 2379; values`).Exits(t, command.ExitOK, "older: 0", "has stored later writes", "values: later.")
}

// The configuration signs and encrypts, and the old job does neither. It goes on after each restore. The offer works at
// both losses, although the first restore has no record under the name of that job.
func TestRestoreOffersTheLaterWritesOfAJobTwice(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
rm -r b requorum.*; requorum init dcs $flags --encrypt
for value in second third; do
	requorum backup dcs; etcdctl put changed $value; etcdctl del deleted
	mkdir -p cron; (cd cron; requorum backup old --store ../b $spool)
	kill $etcd; wait $etcd || true; rm -r one
	requorum restore dcs $flags --identity-file requorum.key --data-dir one 2>refused || echo refused: $?; cat refused
	follow refused >shown; up one 2379; etcd=$!
	eval $(grep -e --finish shown); values
done`).Exits(t, command.ExitOK, "refused: 14", "values: second.", "values: third.")
}

// The first restore is recorded under the old name, so the configured cluster has two histories. Their refusal, and the
// newest point that it offers, name the later writes. An earlier point does not.
func TestRestoreOfTwoHistoriesNamesLaterWrites(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
kill $etcd; wait $etcd || true; rm -r one
mkdir cron; (cd cron; requorum restore default --store ../b $spool --data-dir ../one >../shown)
up one 2379; etcd=$!; (cd cron; eval $(grep -e --finish ../shown))
revision() { etcdctl get changed -w fields | sed -n 's/^"Revision" : //p'; }
requorum serve 2>served & service=$!
for i in $(seq 600); do grep -q 'captured' served && break; sleep .1; done
etcdctl put changed first; earlier=$(revision); etcdctl put changed second; captured dcs $(revision)
kill $service; wait $service || true
etcdctl put changed later; etcdctl del deleted; (cd cron; requorum backup --store ../b $spool)
kill $etcd; wait $etcd || true; rm -r one
warnings() { "$@" >told 2>&1 || true; grep -c 'has stored later writes' told; }
echo hosts: $(warnings requorum restore dcs --yes); grep 'two histories' told; grep 'Unless etcd or a member' told
newest=$(grep -o -m 1 -e '--at b[a-z0-9]*@[0-9]*' told)
echo newest: $(warnings requorum restore dcs --plan $newest)
echo earlier: $(warnings requorum restore dcs --plan ${newest%@*}@$earlier)
echo data dir: $(warnings requorum restore dcs --data-dir one); follow told; up one 2379; values`).
		Exits(t, command.ExitOK, "hosts: 1", "newest: 1", "earlier: 0", "data dir: 1", "values: later.")
}

// The ID of the old job's backup means nothing to the configured cluster, so the offer leaves it out.
func TestRestoreOfAnOutdatedBackupOffersTheConfiguredName(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
id=$(requorum backup $flags | grep -o 'backup b[a-z0-9]*' | cut -d ' ' -f 2)
etcdctl put changed later; etcdctl del deleted; requorum backup dcs
kill $etcd; wait $etcd || true; rm -r one
requorum restore default $flags --data-dir one --at $id 2>warned; cat warned; rm -r one
eval $(grep '^ *requorum restore dcs' warned); up one 2379; values`).Exits(t, command.ExitOK, "values: later.")
}

// A path that is no name is offered with its flag.
func TestRestoreOffersANestedPath(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
etcdctl del deleted; requorum backup old $flags --path team/etcd
kill $etcd; wait $etcd || true; rm -r one requorum.yaml
requorum restore $flags --data-dir one 2>asked || true
requorum restore $(grep team/etcd asked | cut -d : -f 1) $flags --data-dir one`).
		Exits(t, command.ExitOK, "Restored 1 key")
}

// Two machines run an etcd from one template, and share a store. Neither has later writes of the other.
func TestRestoreIgnoresALookAlikeOfAnotherMachine(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
other() { unshare -u bash -ec "echo other >/proc/sys/kernel/hostname; requorum backup other $flags"; }
kill $etcd; wait $etcd || true; rm -r one
up one 2379; etcd=$!; etcdctl put twin 1; sleep 1; other # backups have whole seconds
etcdctl put twin 2; etcdctl put twin 3; other
kill $etcd; wait $etcd || true; rm -r one
requorum restore --data-dir one >shown 2>&1; cat shown; echo named: $(grep -c '"other"' shown)`).
		Exits(t, command.ExitOK, "Restored 2 keys", "named: 0")
}

// A job in a container with the host's network reaches the same localhost, under another host name.
func TestRestoreWarnsOfAJobWithAnotherHostName(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
etcdctl put changed later; etcdctl del deleted
unshare -u bash -ec "echo container >/proc/sys/kernel/hostname; requorum backup old $flags"
kill $etcd; wait $etcd || true; rm -r one
requorum restore dcs $flags --data-dir one -q 2>warned; cat warned; rm -r one
follow warned; up one 2379; values`).
		Exits(t, command.ExitOK, `ignore this unless the host "container" is`, "values: later.")
}

// One machine of several has given its cluster no name. That does not make the writes of the others its own.
func TestRestoreOfTheUnnamedClusterBesideALookAlike(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
kill $etcd; wait $etcd || true; rm -r one requorum.yaml b/dcs
up one 2379; etcd=$!; for i in 1 2 3; do etcdctl put twin $i; done
unshare -u bash -ec "echo web2 >/proc/sys/kernel/hostname; requorum backup web2 $flags"
kill $etcd; wait $etcd || true; rm -r one
requorum restore default $flags --data-dir one 2>&1`).
		Exits(t, command.ExitOK, `ignore this unless the host "web2" is`, "Restored 2 keys")
}

// etcd has started on a lost disk, and the old job has backed up what it got since. Those are no later writes.
func TestRestoreIgnoresTheBackupOfAnEmptiedEtcd(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
kill $etcd; wait $etcd || true; rm -r one; sleep 1 # backups have whole seconds
up one 2379; etcd=$!; requorum backup default $flags || true
for i in 1 2 3; do etcdctl put empty $i; done; requorum backup default $flags || true
kill $etcd; wait $etcd || true; rm -r one
requorum restore dcs --data-dir one`).Exits(t, command.ExitOK, "Restored 2 keys")
}

// A new job begins after etcd has started on a lost disk, so that its own backups do not show the loss.
func TestRestoreDoubtsALaterStateWithFewKeys(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
etcdctl put third before; requorum backup dcs
kill $etcd; wait $etcd || true; rm -r one
up one 2379; etcd=$!; for i in 1 2 3 4 5; do etcdctl put empty $i; done; requorum backup new $flags
kill $etcd; wait $etcd || true; rm -r one
requorum restore dcs --data-dir one 2>&1`).Exits(t, command.ExitOK, "only 1 key instead of 3", "Restored 3 keys")
}

// etcd was once created again. No one has accepted that for the old job, which has the later writes all the same.
func TestRestoreNamesLaterWritesOnAnUnconfirmedLine(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
kill $etcd; wait $etcd || true; rm -r one requorum.yaml b/dcs; sleep 1 # backups have whole seconds
up one 2379; etcd=$!; etcdctl put changed again
requorum backup default $flags || true; requorum backup new $flags
etcdctl put changed later; requorum backup default $flags || true
kill $etcd; wait $etcd || true; rm -r one
requorum restore new $flags --data-dir one 2>refused || echo refused: $?; cat refused
follow refused; up one 2379; values`).Exits(t, command.ExitOK, "refused: 14", "values: later.")
}

// A person goes back to the moment before a mistake. Only the job has the writes that came shortly before it.
func TestRestoreOfAMomentNamesLaterWritesOfAJob(t *testing.T) {
	t.Parallel()
	const writes = "etcdctl put changed later; etcdctl del deleted; "
	for name, job := range map[string]struct{ before, after string }{
		"cron":  {writes + "requorum backup $flags", "requorum backup $flags"},
		"serve": {"serve $flags; " + writes + "captured default 5", "captured default 6"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inPrivate(t, earlierSetUp(t)+`
mark() { sleep 1; date -u +%FT%T.%3NZ; sleep 1; }
early=$(mark); `+job.before+`; moment=$(mark); etcdctl put changed oops; `+job.after+`
warnings() { grep -c 'has stored later writes' shown || true; }
requorum restore dcs --at $early --replace-healthy dcs --plan >shown 2>&1; echo early: $(warnings)
requorum restore dcs --at $moment --replace-healthy dcs --plan >shown 2>&1; cat shown
eval $(grep 'requorum export' shown) --spool-dir s --allow-tmpfs-spool
eval $(grep 'requorum restore .*--from' shown) --yes 2>&1
values`).Exits(t, command.ExitOK, "early: 0", "values: later.")
		})
	}
}

// An etcd that was emptied has the same ID and a lower revision. Its earlier backups have no later writes.
func TestRestoreIgnoresBackupsByFlagsOfAnEarlierHistory(t *testing.T) {
	t.Parallel()
	inPrivate(t, storeFlags+`
PATH=$PATH:`+filepath.Dir(etcdtest.Binary(t, "etcdctl", etcdtest.Latest))+`
lose() { kill $!; wait $! || true; rm -r one; }
up one 2379; etcdctl put old 1; etcdctl put old 2; requorum backup $flags; lose
sleep 1; up one 2379; etcdctl put new 1; $init; lose
requorum restore --data-dir one`).Exits(t, command.ExitOK, "Restored 1 key")
}

// The restore has a newer source than the backups by flags.
func TestRestoreIgnoresOlderBackupsByFlags(t *testing.T) {
	t.Parallel()
	const writes = "etcdctl put changed later; etcdctl del deleted; "
	for name, outage := range map[string]string{
		"captured changes": "serve; " + writes + "captured dcs 5; requorum check dcs; kill -9 $etcd; rm -r one",
		"a disk":           "etcdctl put changed between; requorum backup $flags; " + writes + "kill $etcd",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := inPrivate(t, earlierSetUp(t)+outage+`
wait $etcd || true
requorum restore dcs --yes 2>&1; values`).Exits(t, command.ExitOK, "values: later.")

			if strings.Contains(r.Stdout, "has stored later writes") {
				t.Errorf("the restore advises an older state:\n%s", r.Stdout)
			}
		})
	}
}
