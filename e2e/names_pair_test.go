package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// The tests of this file are about stores that have one etcd under both usual names, default and etcd.

// earlierSetUp begins a script with a store that has both names: a backup by flags, and init after it.
func earlierSetUp(t *testing.T) string {
	t.Helper()
	return namesScript(t) + `etcdctl put changed before; etcdctl put deleted before
requorum backup $flags; ${init/dcs/etcd}
`
}

// A job from before init goes on, and the new service was never started. A repair changes nothing, and its offer works.
func TestRestoreRefusesToLoseLaterWritesOfAJob(t *testing.T) {
	t.Parallel()
	const writes = "etcdctl put changed later; etcdctl del deleted; "
	for name, job := range map[string]string{
		"cron with a key": writes + "requorum backup $flags --recipient $(requorum keygen -f job.key 2>&1 | " +
			"grep -o -m 1 'age1[a-z0-9]*')",
		"serve": "serve $flags; " + writes + "captured default 5; sleep 1",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inPrivate(t, earlierSetUp(t)+job+`
lose; code repair requorum repair --yes; test ! -e one
sed -i s/KEY_FILE_OF_THAT_JOB/job.key/ shown; follow shown; values`).
				Exits(t, command.ExitOK, "repair: 14", "values: later.")
		})
	}
}

// The first offer stays within the name, also if the source is a member's disk.
func TestRestoreOfItsOwnStateBesideLaterWrites(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
etcdctl put changed between; kill $etcd; wait $etcd || true; cp -a one old; up one 2379; etcd=$!
etcdctl put changed later; requorum backup $flags; lose; mv old one
code restore requorum restore etcd --yes; eval $(grep -m 1 '^ *requorum ' shown); values`).
		Exits(t, command.ExitOK, "restore: 14", "values: between before.")
}

// If the other name cannot be read, that is reported before the first change, and does not stop a restore.
func TestRestoreReportsAnUnreadPartner(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
lose; for f in b/default/snapshots/*/*/manifest.json; do chmod u+w $f; echo >$f; done
code plan requorum restore etcd --plan -q; echo warnings: $(grep -c 'not read in full' shown)
code repair requorum repair --yes; values`).
		Exits(t, command.ExitOK, "plan: 0", "warnings: 1", "repair: 0", "values: before before.")
}

// A restore into a data dir refuses, too, and so does a plan. Both offers work.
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
lose
code plan requorum restore etcd --plan -q -o json
requorum restore --data-dir one -q >refused 2>&1 || echo refused: $?; cat refused; test ! -e one
grep `+c.offer+` refused | sed '/export/s/$/ --spool-dir s --allow-tmpfs-spool/' | bash -e >shown
up one 2379
eval $(grep -e --finish shown); values`).Exits(t, command.ExitOK, "plan: 14", "refused: 14", c.values)
		})
	}
}

// A person names the cluster of the first backup by flags, although the configuration has gone on under another name.
func TestRestoreOfTheOutdatedName(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
etcdctl put changed later; etcdctl del deleted; requorum backup etcd
lose
requorum restore default $flags --data-dir one >refused 2>&1 || echo refused: $?; cat refused; test ! -e one
eval $(grep '^ *requorum restore etcd' refused) >shown
up one 2379
eval $(grep -e --finish shown); values`).Exits(t, command.ExitOK, "refused: 14", "values: later.")
}

// A restore gives etcd a new ID. After the next loss, a person takes the name from the old runbook.
func TestRestoreOfTheOutdatedNameAfterARestore(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
lose
requorum repair --yes; etcdctl put changed later; requorum backup etcd
kill $(pgrep -x etcd); timeout 60 pidwait -x etcd || true
requorum restore default $flags --data-dir new --plan 2>&1 || echo refused: $?`).
		Exits(t, command.ExitOK, "refused: 14", "requorum restore etcd")
}

// Other refusals offer the newest backup by its ID, which is no choice against later writes. An older backup is.
func TestRestoreOfTheNewestBackupRefusesToLoseLaterWrites(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
ids() { grep -o 'backup b[a-z0-9]*' | cut -d ' ' -f 2; }
older=$(requorum backup etcd | ids); etcdctl put changed between; newest=$(requorum backup etcd | ids)
etcdctl put changed later; etcdctl del deleted; requorum backup $flags; lose
code older requorum restore etcd --data-dir two --at $older
code newest requorum restore etcd $flags --data-dir one --at $newest
eval $(grep -o "^ *requorum restore.*--at $newest@[0-9]*" shown); up one 2379; values`).
		Exits(t, command.ExitOK, "older: 0", "newest: 14", "values: between before.")
}

// The configuration signs and encrypts, and the old job does neither. It goes on after each restore. The offer works at
// both losses, although the first restore has no record under the name of that job.
func TestRestoreOffersTheLaterWritesOfAJobTwice(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
rm -r b requorum.*; requorum backup $flags; requorum init etcd $flags --encrypt
for value in second third; do
	requorum backup etcd; etcdctl put changed $value; etcdctl del deleted
	mkdir -p cron; (cd cron; requorum backup --store ../b $spool --unencrypted)
	lose
	requorum restore etcd $flags --identity-file requorum.key --data-dir one 2>refused || echo refused: $?; cat refused
	follow refused >shown; up one 2379; etcd=$!
	eval $(grep -e --finish shown); values
done`).Exits(t, command.ExitOK, "refused: 14", "values: second.", "values: third.")
}

// The ID of the old job's backup means nothing to the configured cluster, so the offer leaves it out.
func TestRestoreOfAnOutdatedBackupOffersTheConfiguredName(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
id=$(requorum backup $flags | grep -o 'backup b[a-z0-9]*' | cut -d ' ' -f 2)
etcdctl put changed later; etcdctl del deleted; requorum backup etcd
lose
code old requorum restore default $flags --data-dir one --at $id
eval $(grep '^ *requorum restore etcd' shown); up one 2379; values`).
		Exits(t, command.ExitOK, "old: 14", "values: later.")
}

// etcd has started on a lost disk, and the old job has backed up what it got since. Those are no later writes.
func TestRestoreIgnoresTheBackupOfAnEmptiedEtcd(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
lose; sleep 1 # backups have whole seconds
up one 2379; etcd=$!; requorum backup default $flags || true
for i in 1 2 3; do etcdctl put empty $i; done; requorum backup default $flags || true
lose
requorum restore etcd --data-dir one`).Exits(t, command.ExitOK, "Restored 2 keys")
}

// etcd was once created again. No one has accepted that for the old job, which has the later writes all the same.
func TestRestoreNamesLaterWritesOnAnUnconfirmedLine(t *testing.T) {
	t.Parallel()
	inPrivate(t, earlierSetUp(t)+`
kill $etcd; wait $etcd || true; rm -r one requorum.yaml b/etcd; sleep 1 # backups have whole seconds
up one 2379; etcd=$!; etcdctl put changed again
requorum backup default $flags || true; requorum backup etcd $flags
etcdctl put changed later; requorum backup default $flags || true
lose
requorum restore etcd $flags --data-dir one 2>refused || echo refused: $?; cat refused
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
code early requorum restore etcd --at $early --replace-healthy etcd --plan
code moment requorum restore etcd --at $moment --replace-healthy etcd --yes; follow shown
values`).Exits(t, command.ExitOK, "early: 0", "moment: 14", "values: later.")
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
sleep 1; up one 2379; etcdctl put new 1; ${init/dcs/etcd}; lose
requorum restore --data-dir one`).Exits(t, command.ExitOK, "Restored 1 key")
}

// The restore has a newer source than the backups by flags.
func TestRestoreIgnoresOlderBackupsByFlags(t *testing.T) {
	t.Parallel()
	const writes = "etcdctl put changed later; etcdctl del deleted; "
	for name, outage := range map[string]string{
		"captured changes": "serve; " + writes + "captured etcd 5; requorum check etcd; kill -9 $etcd; rm -r one",
		"a disk":           "etcdctl put changed between; requorum backup $flags; " + writes + "kill $etcd",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := inPrivate(t, earlierSetUp(t)+outage+`
wait $etcd || true
requorum restore etcd --yes 2>&1; values`).Exits(t, command.ExitOK, "values: later.")

			if strings.Contains(r.Stdout, "has later writes") {
				t.Errorf("the restore advises an older state:\n%s", r.Stdout)
			}
		})
	}
}

// Another machine has given its twin the other name. Its writes and its key are not those of this etcd.
func TestPairOfTwoMachines(t *testing.T) {
	t.Parallel()
	inPrivate(t, namesScript(t)+`
etcdctl put changed before; requorum backup $flags; lose
up one 2379; etcd=$!; for i in 1 2 3; do etcdctl put twin $i; done
onHost web2 requorum init etcd $flags --encrypt; rm requorum.yaml; lose
requorum restore default $flags --data-dir one >shown; up one 2379; eval $(grep -e --finish shown); values
code job requorum backup $flags`).Exits(t, command.ExitOK, "values: before.", "job: 0")
}

// After README's serve and then init, no plain text joins the encrypted backups.
func TestPairKeepsPlainTextOut(t *testing.T) {
	t.Parallel()
	inPrivate(t, namesScript(t)+`
requorum backup $flags; requorum init etcd $flags --encrypt; code job requorum backup $flags
rm -r b/default; code first requorum backup default $flags; code other requorum backup other $flags
code allowed requorum backup default $flags --unencrypted; code continued requorum backup $flags`).
		Exits(t, command.ExitOK, "job: 14", "first: 14", "other: 0", "allowed: 0", "continued: 0")
}

// README's serve still runs when init takes an encrypted backup, under either name. It stores no further plain change.
func TestRunningJobStoresNoPlainChangesAfterInit(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"default", "etcd"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inPrivate(t, namesScript(t)+`
serve $flags; etcdctl put key public; captured default 2
requorum init `+name+` $flags --encrypt; etcdctl put key secret
for i in $(seq 600); do grep -q 'captured changes are not stored' served && break; sleep .1; done
echo refused: $(grep -c -m 1 'captured changes are not stored' served)
echo stored: $(find b/default/changes -name '*0003-*' | wc -l)`).Exits(t, command.ExitOK, "refused: 1", "stored: 0")
		})
	}
}
