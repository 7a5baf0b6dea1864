package patroni

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// repair starts a stopped etcd only if the last primary can lead, and otherwise holds the scope. The primary stays.
func TestRepairKeepsThePrimary(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(20)
	l.backup()
	repair := func(remedy string) {
		l.requorum("repair", "--yes").Exits(t, command.ExitOK, remedy, "dcs is repaired")
		l.until("a to lead", l.node("a").leads)
		l.writer.more(20)
	}
	l.lose()
	repair("Repair: restore")

	l.etcd.Kill(t)
	l.demoted("a")
	repair("Repair: this starts etcd")

	l.etcd.Kill(t)
	l.node("a").kill()
	l.requorum("repair", "--yes", "--gone", "etcd1").Exits(t, command.ExitRefused, "is ambiguous")
	if r := l.requorum("repair"); !strings.Contains(r.Stdout, "Repair: restore") {
		t.Errorf("without the primary, the scope must be held: %s", r)
	}
}
