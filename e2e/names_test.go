package e2e

import (
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The tests of this file are about the names in a store: a name is a cluster.

const storeFlags = "flags='--store b --spool-dir s --allow-tmpfs-spool'"

// namesScript begins a script. captured waits until the changes of a cluster are stored up to a revision. follow runs
// the export and the restore that a message offers. names prints the clusters in the store. onHost runs a
// command under another host name.
func namesScript(t *testing.T) string {
	t.Helper()
	return storeFlags + `
PATH=$PATH:` + filepath.Dir(etcdtest.Binary(t, "etcdctl", etcdtest.Latest)) + `
captured() { for i in $(seq 600); do find b/$1 -name "*000$2-*" | grep -q changes && return; sleep .1; done; false; }
serve() { requorum serve "$@" 2>served & for i in $(seq 600); do grep -q 'saving' served && break; sleep .1; done; }
follow() { grep -e '^ *requorum export' -e '^ *requorum restore.*--from' $1 | sed "/export/s/$/ $spool/" | bash -e; }
spool='--spool-dir s --allow-tmpfs-spool'
values() { echo values: $(etcdctl get --prefix '' --print-value-only).; }
names() { echo $1: $(cd b; find * -name lines | sort | xargs dirname).; }
code() { "${@:2}" >shown 2>&1 && echo $1: 0 || echo $1: $?; cat shown; }
onHost() { unshare -u bash -ec 'echo $0 >/proc/sys/kernel/hostname; "$@"' "$@"; }
lose() { kill $etcd; wait $etcd || true; rm -r one; }
up one 2379; etcd=$!
`
}

// startTwin starts a second etcd with the ids, the name and the advertised URL of the first.
const startTwin = `
up two 2479 --name one --advertise-client-urls http://127.0.0.1:2379; twin='--endpoints 127.0.0.1:2479'
`

// One machine backs up two etcds from one template. Neither gets the data of the other, nor is stopped by it.
func TestTwinsUnderTwoNames(t *testing.T) {
	t.Parallel()
	inPrivate(t, namesScript(t)+startTwin+`
etcdctl put owner prod; requorum backup prod $flags
for i in 1 2 3; do etcdctl $twin put owner staging; done
requorum backup staging $flags $twin --recipient $(requorum keygen -f key 2>&1 | grep -o -m 1 'age1[a-z0-9]*')
code job requorum backup prod $flags; lose
code restore requorum restore prod $flags --data-dir one; up one 2379; values`).
		Exits(t, command.ExitOK, "job: 0", "restore: 0", "values: prod.")
}

// init on a twin does not adopt the backups of a job without a name.
func TestInitBesideTheJobOfATwin(t *testing.T) {
	t.Parallel()
	inPrivate(t, namesScript(t)+startTwin+`
etcdctl put owner prod; requorum backup $flags
for i in 1 2 3; do etcdctl $twin put owner staging; done
code unnamed requorum init $flags $twin --encrypt; test ! -e requorum.yaml
eval $(grep -o '^ *requorum init NEW_NAME.*' shown | sed s/NEW_NAME/staging/) || [ $? = 3 ]; names stored
code job requorum backup $flags; lose
code restore requorum restore default $flags --data-dir one; up one 2379; values`).
		Exits(t, command.ExitOK, "unnamed: 14", "stored: default staging.", "job: 0", "restore: 0", "values: prod.")
}

// On a terminal, init asks for the name, which can be a stored path or a new name.
func TestInitAsksForTheName(t *testing.T) {
	t.Parallel()
	need.Programs(t, "script")
	inPrivate(t, namesScript(t)+`
requorum backup prod $flags --path team/prod
answer() { echo "$1" | script -qec "requorum init $flags --unencrypted" /dev/null; }
code empty answer ''; test ! -e requorum.yaml
code stored answer team/prod; grep 'path: team/prod' requorum.yaml; rm requorum.yaml; names continued
code new answer fresh; names added`).
		Exits(t, command.ExitOK, "empty: 2", "stored: 0", "continued: team/prod.", "new: 0", "added: fresh team/prod.")
}

// A writer without a name never guesses, also if the only other name belongs to its etcd. Its offers work, on any host.
func TestWriterWithoutANameAsksForOne(t *testing.T) {
	t.Parallel()
	inPrivate(t, namesScript(t)+`
onHost first requorum backup prod $flags --path team/prod; etcdctl snapshot save file.db
code serve timeout 60 requorum serve $flags; code import requorum import file.db $flags
code backup requorum backup $flags; names refused
code renamed onHost second $(grep -m 1 '^ *requorum backup' shown); names offered
requorum backup default $flags; code usual requorum backup $flags; names added`).
		Exits(t, command.ExitOK, "serve: 14", "import: 14", "backup: 14", "by host first, with 0 keys",
			"refused: team/prod.", "renamed: 0", "offered: team/prod.", "usual: 0", "added: default team/prod.")
}

// The jobs that a release has set up go on, unless it has let a job without a name continue another name.
func TestJobsOfReleasesGoOn(t *testing.T) {
	t.Parallel()
	for _, commit := range command.ReleasesSince(command.SixthRelease) {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			inPrivate(t, namesScript(t)+"released="+command.AtCommit(t, commit)+`
$released backup $flags; $released backup prod $flags; $released init $flags --unencrypted
code unnamed requorum backup $flags; code named requorum backup prod $flags; code configured requorum backup
lose; code repair requorum repair --yes`).
				Exits(t, command.ExitOK, "unnamed: 0", "named: 0", "configured: 0", "repair: 0")
		})
	}
}

// By its first offer, init continues the backups of serve, which goes on. No write of either is lost without a word.
func TestInitAdoptsBackupsByFlags(t *testing.T) {
	t.Parallel()
	inPrivate(t, namesScript(t)+`
etcdctl put changed before; serve $flags; job=$!
backups() { find b -name manifest.json | wc -l; }
for i in $(seq 600); do [ $(backups) -gt 0 ] && break; sleep .1; done
code unnamed requorum init $flags --unencrypted; test ! -e requorum.yaml
eval $(grep -m 1 '^ *requorum init' shown); names adopted
echo protected: $(requorum list -o json | grep -c '"protected": true')
before=$(backups); kill -USR1 $job
for i in $(seq 600); do [ $(backups) -gt $before ] && break; sleep .1; done
etcdctl put changed later; captured default 3; kill $job; code job wait $job
code check requorum check; lose
code repair requorum repair --yes; test ! -e one
eval $(grep -m 1 -o '^ *requorum restore.*--allow-unsigned' shown); values`).
		Exits(t, command.ExitOK, "unnamed: 14", "adopted: default.",
			"protected: 1", "job: 0", "repair: 14", "values: later.")
}

// After an encrypted backup, a job that writes plain text is refused, so init must not let the user rely on that job.
func TestInitEndsAPlainJob(t *testing.T) {
	t.Parallel()
	inPrivate(t, namesScript(t)+`
requorum backup $flags; requorum init default $flags --encrypt; code job requorum backup $flags`).
		Exits(t, command.ExitOK, "is refused unless it encrypts", "job: 14")
}

// A path that is no name is offered with its flag.
func TestRestoreOffersANestedPath(t *testing.T) {
	t.Parallel()
	inPrivate(t, namesScript(t)+`
etcdctl put changed before; etcdctl put deleted before; $init
etcdctl del deleted; requorum backup old $flags --path team/etcd
kill $etcd; wait $etcd || true; rm -r one requorum.yaml
requorum restore $flags --data-dir one 2>asked || true
requorum restore $(grep team/etcd asked | cut -d : -f 1) $flags --data-dir one`).
		Exits(t, command.ExitOK, "Restored 1 key")
}
