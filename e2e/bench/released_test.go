package bench

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// BenchmarkReleased compares this version with the first released one. Each reads the backups that it has written.
func BenchmarkReleased(b *testing.B) {
	s := readSettings(b)
	filled := newBackupStore(b)
	holds, id := database{bytes: s.of(0.75e9), value: 2000}.store(b, filled)
	ours := newRestoreSite(b, filled, id)
	old := ours
	old.program = command.Released(b)
	old.taken = old.backup(b, old.servers.Endpoints()[0]).run(b).taken(b)
	compare := func(what string, measure func(restoreSite) execution) {
		c := comparison{what: what, of: holds, oursIs: "this version", baseIs: "the first release", unit: "s", target: 1}
		c.compareRuns(s.pairs, func() execution { return measure(ours) }, func() execution { return measure(old) })
		c.report(b)
	}
	compare("back up", func(r restoreSite) execution {
		settle(b)
		return r.backup(b, r.servers.Endpoints()[0]).run(b)
	})
	compare("read a backup", func(r restoreSite) execution { return r.export(b, r.taken.ID) })
	compare("restore", func(r restoreSite) execution { return r.restore(b, r.taken.ID) })
}
