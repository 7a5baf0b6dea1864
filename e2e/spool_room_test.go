package e2e

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// status warns for as long as a backup fails for lack of space in the spool.
func TestStatusWithFullSpool(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	inPrivate(t, `up one 2379; $init; mkdir -p s; mount -t tmpfs -o size=1m none s
requorum status dcs || echo "status: $?"
requorum backup dcs || echo "backup failed"
umount s; requorum status dcs`).
		Exits(t, command.ExitOK, "from this machine would fail", "status: 1", "backup failed")
}
