package patroni

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// startUpstream starts the primary that a standby cluster follows. It has no Patroni.
func (l *lab) startUpstream() {
	l.t.Helper()
	n := &node{lab: l, name: "upstream", dir: filepath.Join(l.dir, "upstream"), pg: etcdtest.FreePort(l.t)}
	if err := os.Mkdir(n.dir, 0o755); err != nil {
		l.t.Fatal(err)
	}
	run(l.t, "cp", "-a", "--reflink=auto", template, n.dataDir())
	owned(l.t, n.dir)
	n.program = etcdtest.NewProgram(l.t, n.log())
	postgres := asPostgres(filepath.Join(binDir, "postgres"), "-D", n.dataDir(), "-p", fmt.Sprint(n.pg), "-k", n.dir,
		"-c", "listen_addresses=127.0.0.1", "-c", "fsync=off", "-c", "wal_keep_size=2GB")
	n.program.Start(l.t, append([]string{"unshare", "--pid", "--fork", "--mount-proc", "--kill-child=KILL"},
		postgres...)...)
	l.until("the primary of the standby cluster", func() bool { _, err := n.sql("SELECT 1"); return err == nil })
	l.upstream = n
}

// A standby cluster follows a primary elsewhere. After a power failure one of its nodes leads the others again, and
// no node is promoted, because a second primary would have its own history.
func TestStandbyCluster(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	for name, flags := range map[string][]string{
		"backup": nil, "empty": {"--empty", "--target-version", etcdtest.Latest},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, labOptions{standby: true})
			l.writer.more(50)
			if name == "backup" {
				l.backup()
			}
			l.standing("before")
			l.loseAll()
			l.startWithoutEtcd("a")
			done := l.restoring(flags...)
			l.serving()
			// While WAL arrives, each node of a slow machine finds the others ahead, and Patroni elects no leader.
			l.writer.rests.Store(true)
			for _, n := range l.nodes {
				n.start()
			}
			l.reelected()
			l.writer.rests.Store(false)
			done("")
			l.standing("after")
			l.writer.more(20)
			acked := l.writer.stop()
			for _, n := range l.nodes {
				l.until("all rows on "+n.name, func() bool { return n.lacks(acked) == 0 })
				if n.mustSQL("SELECT pg_is_in_recovery()") != "t" {
					t.Errorf("%s is a primary", n.name)
				}
				if r, _ := n.ask("/patroni"); r.Timeline != 1 {
					t.Errorf("%s is on timeline %d: somebody was promoted", n.name, r.Timeline)
				}
			}
			config := l.get("config")
			if !strings.Contains(config, "standby_cluster") || strings.Contains(config, "pause") {
				t.Errorf("config is left as %s", config)
			}
			l.accounted()
		})
	}
}
