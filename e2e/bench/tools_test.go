package bench

import (
	"fmt"
	"strings"
	"testing"
)

// BenchmarkTools compares backing up, reading a backup, and restoring with etcd's own tools, and prints one table. The
// store is a directory.
func BenchmarkTools(b *testing.B) {
	s := readSettings(b)
	var rows []string
	for _, d := range []database{
		{bytes: s.of(2.5e9), value: 2000, equal: true}, // 400,000 keys: the size that the targets are set for
		{bytes: s.of(2.5e9), value: 2000},
		{bytes: s.of(0.75e9), value: 256},
	} {
		b.Run(d.String(), func(b *testing.B) {
			store := newBackupStore(b)
			servers, holds := d.start(b)
			row := func(name string, compare func(*testing.B) *comparison) {
				b.Run(name, func(b *testing.B) {
					c := compare(b)
					c.report(b)
					rows = append(rows, c.row(d.String()))
				})
			}
			row("backup", func(b *testing.B) *comparison {
				return compareBackups(b, s, store, holds, servers.Endpoints()[0])
			})
			id := store.backup(b, servers.Endpoints()[0]).run(b).taken(b).ID
			servers.Kill(b)
			row("export", func(b *testing.B) *comparison { return compareExports(b, s, store, holds, id) })
			row("restore", func(b *testing.B) *comparison { return compareRestores(b, s, store, holds, id) })
		})
	}
	say("\n| database | | requorum | etcd's tools | | ratio | of processor time | target |")
	say("| --- | --- | --- | --- | --- | --- | --- | --- |")
	for _, row := range rows {
		say("%s", row)
	}
}

// row is the comparison as a row of a table: medians, with the smallest and the largest.
func (c *comparison) row(database string) string {
	return fmt.Sprintf("| %s | %s | %s | %s | `%s` | **%s** | %s | %s |", database, c.what, c.ours.text(c.unit),
		c.base.text(c.unit), strings.ReplaceAll(c.baseIs, "|", `\|`), c.pairs().around(c.ratio()),
		number(c.oursCPU.median()/c.baseCPU.median()),
		number(c.target))
}
