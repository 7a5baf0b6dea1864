package patroni

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// Whether etcd has lost its disks or is only stopped, repair holds the scope, so that the primary stays the primary.
func TestRepairKeepsThePrimary(t *testing.T) {
	inLab(t)
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(20)
	l.backup()
	for _, outage := range []func(){func() { l.lose() }, func() { l.etcd.Kill(t) }} {
		outage()
		l.requorum("repair", "--yes").Exits(t, command.ExitOK, "Repair: restore", "dcs is repaired")
		l.until("a to lead", l.node("a").leads)
		l.writer.more(20)
	}
}
