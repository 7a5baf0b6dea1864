package bench

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

// fewKeys is the size of an etcd for Patroni.
const fewKeys = 1000

// BenchmarkTools compares backing up, reading a backup, and restoring with etcd's own tools, and prints one table. The
// store is a directory, and the cluster has three members.
func BenchmarkTools(b *testing.B) {
	s := readSettings(b)
	var rows []string
	for _, d := range []struct {
		database
		backupTarget, restoreTarget float64
	}{
		{database{keys: fewKeys, value: 200}, 17, 1.43},
		{database{keys: s.of(200_000), value: 2000}, 1.15, 0.33},
		{database{keys: s.of(1_000_000), value: 200}, 1.15, 0.6},
		{database{bytes: s.of(2.5e9), value: 2000}, 1.15, 0.33},
	} {
		b.Run(d.String(), func(b *testing.B) {
			s := s
			if d.keys == fewKeys {
				s.pairs *= 5 // the first election takes a random time, of up to a second
			}
			store := newBackupStore(b)
			holds, id := d.store(b, store)
			site := newRestoreSite(b, store, id)
			row := func(name string, target float64, compare func(*testing.B) *comparison) {
				b.Run(name, func(b *testing.B) {
					c := compare(b)
					c.target = cmp.Or(target, c.target)
					c.report(b)
					rows = append(rows, c.row(d.String()))
				})
			}
			row("backup", d.backupTarget, func(b *testing.B) *comparison {
				return compareBackups(b, s, newBackupStore(b), holds, site.servers.Endpoints()...)
			})
			row("export", 0, func(b *testing.B) *comparison { return compareExports(b, s, store, holds, id) })
			var restorePeak int64
			row("restore", d.restoreTarget, func(b *testing.B) *comparison {
				c := site.compareRestores(b, s, holds)
				restorePeak = c.peak
				return c
			})
			site.servers.Kill(b)
			row("data-dir", 1, func(b *testing.B) *comparison { return compareDataDirs(b, s, store, holds, id, restorePeak) })
		})
	}
	say("\n| database | | requorum | etcd's tools | | ratio | to second baseline | of processor time | target |")
	say("| --- | --- | --- | --- | --- | --- | --- | --- | --- |")
	for _, row := range rows {
		say("%s", row)
	}
}

// row is the comparison as a row of a table: medians, with the smallest and the largest.
func (c *comparison) row(database string) string {
	return fmt.Sprintf("| %s | %s | %s | %s | `%s` | **%s** | %s | %s | %s |", database, c.what, c.ours.text(c.unit),
		c.base.text(c.unit), strings.ReplaceAll(c.baseIs, "|", `\|`), c.pairs().around(c.ratio()),
		c.secondRatio(), number(c.oursCPU.median()/c.baseCPU.median()),
		number(c.target))
}
