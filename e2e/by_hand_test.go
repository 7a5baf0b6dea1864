package e2e

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// An etcd without an absolute path in its flags is stopped and started in its working directory. The wrapper of the
// repair has --data-dir among its arguments, and is no etcd.
func TestEtcdInItsWorkingDirectory(t *testing.T) {
	t.Parallel()
	for flags, dataDir := range map[string]string{"": "default.etcd", "--data-dir data": "data"} {
		t.Run(dataDir, func(t *testing.T) {
			t.Parallel()
			inPrivate(t, `
mkdir work; (cd work; exec etcd `+flags+` >>../log 2>&1) &
for i in $(seq 600); do grep -qs "ready to serve client" log && break; sleep .1; done
$init; requorum config check
requorum restore dcs --at latest --replace-healthy dcs --yes
kill -9 $(pgrep -x etcd); timeout 60 pidwait -x etcd || true; rm -r work/`+dataDir+`/member
timeout 300 sh -c 'requorum repair dcs --yes' --data-dir $PWD/work/`+dataDir).
				Exits(t, command.ExitOK, "hosts     proven", "dcs is repaired")
		})
	}
}

// etcd still serves from a data dir that was moved away, and ends when it next looks for its files.
func TestDataDirMovedWhileEtcdRuns(t *testing.T) {
	t.Parallel()
	const neverLooks = "--max-snapshots 0 --max-wals 0"
	inPrivate(t, "up one 2379 "+neverLooks+`; $init
mv one moved; requorum repair dcs --plan || echo "code $?"
mv moved one; requorum repair dcs --plan`).
		Exits(t, command.ExitOK, "deleted or moved", "move it back", "code 1", "needs no repair")
}
