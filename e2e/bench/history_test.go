package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
)

// BenchmarkHistory compares the commands that read the past with the export of the same backup. A compaction between
// the two backups makes diff read both.
func BenchmarkHistory(b *testing.B) {
	s := readSettings(b)
	d := database{bytes: s.of(1.5e9), value: 256}
	servers, holds := d.start(b)
	client, dir := servers.Client(b), workDir(b)
	store := []string{"--store", filepath.Join(dir, "store"), "--spool-dir", filepath.Join(dir, "spool"), "-q"}
	command := func(args ...string) []string { return append(append([]string{requorum(b)}, args...), store...) }
	backup := func() string {
		return run(b, command("backup", "dcs", "-o", "json", "--endpoints", servers.Endpoints()[0])...).taken(b).ID
	}
	first := backup()
	etcdtest.Put(b, client, "/after", "the first backup")
	etcdtest.Compact(b, client, etcdtest.Revision(b, client))
	etcdtest.Put(b, client, "/after", "the compaction")
	second := backup()
	key := etcdtest.FillOptions{Prefix: "/registry/items/"}.Key(0)
	for _, c := range []struct {
		target float64
		args   []string
	}{
		{1.1, []string{"get", "dcs", key, "--at", first}},
		{1.1, []string{"log", "dcs", "--prefix", key, "--until", first}},
		{2.4, []string{"diff", "dcs", first, second}},
	} {
		b.Run(c.args[0], func(b *testing.B) {
			var peak int64
			measured := comparison{what: fmt.Sprintf("%s: %v", c.args[0], holds), oursIs: "requorum " + c.args[0],
				baseIs: "requorum export", unit: "s", target: c.target}
			measured.compare(s.pairs, func() float64 {
				settle(b)
				t := newTask(b, command(c.args...)...)
				t.watch = true
				e := t.run(b)
				peak = max(peak, e.peak)
				return e.seconds
			}, func() float64 {
				settle(b)
				path := filepath.Join(dir, "exported")
				e := run(b, requorum(b), "export", "dcs", first, "-q", "--store", store[1], "-f", path)
				if err := os.Remove(path); err != nil {
					b.Fatal(err)
				}
				return e.seconds
			})
			measured.remark("%-26s %.0f MiB; target 200 MiB: %s", "peak memory", float64(peak)/(1<<20),
				met(peak <= memoryTarget))
			measured.report(b)
		})
	}
}

// BenchmarkPastRestore compares the restore of the last revision but one with that of the whole backup.
func BenchmarkPastRestore(b *testing.B) {
	s := readSettings(b)
	filled := newBackupStore(b)
	holds, id := database{bytes: s.of(0.75e9), value: 2000}.store(b, filled)
	r := newRestoreSite(b, filled, id)
	c := comparison{what: "restore a past revision", of: holds, oursIs: "--at REVISION", baseIs: "--at ID", unit: "s",
		target: 1.05}
	c.compareRuns(s.pairs, func() execution { return r.restore(b, fmt.Sprint(r.taken.Revision-1)) },
		func() execution { return r.restore(b, r.taken.ID) })
	c.report(b)
}
