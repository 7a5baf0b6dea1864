package patroni

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// Each test of this kind does by hand what the test without Danger in its name does with requorum.

// restorePlainly follows etcd's own documentation, and also uses a fresh token.
func (l *lab) restorePlainly(snapshot string) {
	l.t.Helper()
	for _, m := range l.etcd.Members {
		run(l.t, etcdtest.Binary(l.t, "etcdutl", etcdtest.Latest), "snapshot", "restore", snapshot,
			"--name", m.Name, "--data-dir", m.DataDir,
			"--initial-cluster", l.etcd.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL,
			"--initial-cluster-token", "restored",
			"--bump-revision", "1000000000", "--mark-compacted")
	}
	l.etcd.Start(l.t)
}

// TestStaleLeaderLags with a plain `etcdutl snapshot restore`: the laggard that the stale leader key names is promoted,
// and the true primary is rewound.
func TestDangerStaleLeaderLags(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(50)
	snapshot := filepath.Join(l.dir, "snapshot.db")
	saveSnapshot(t, l.etcd.Client(t), snapshot)
	l.switchover("b")
	l.shutOut("a")
	l.writer.more(300)
	l.standing("before")
	l.lose()
	l.demoted("b")
	begun := time.Now()
	l.restorePlainly(snapshot)
	opened := time.Now()
	p := l.leader()
	writable := time.Since(begun).Seconds()
	record(t, func(o *outcome) { o.writable = writable })
	l.measureParts(fmt.Sprintf("three times etcdutl, and the start %.1f s", opened.Sub(begun).Seconds()), opened)
	l.streaming(p.name)
	l.standing("after")
	l.lossy()
}

// TestColdStart, but etcd has only a pause, which is removed by hand as soon as all agents are back. A paused Patroni
// does not start PostgreSQL. After the pause, the first node that is ready can win, and a crashed primary is last.
func TestDangerColdStart(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(50)
	settings, identifier := l.get("config"), l.get("initialize")
	l.switchover("b")
	l.shutOut("a")
	l.busy(4_000_000)
	l.writer.more(300)
	l.standing("before")
	l.loseAll()
	l.emptyByHand()
	l.put("initialize", identifier)
	l.put("config", l.changed(settings, "pause", true))
	for _, n := range l.nodes {
		n.start()
	}
	l.until("all agents to be back", func() bool {
		for _, n := range l.nodes {
			if _, code := n.ask("/patroni"); code == 0 || l.get("members/"+n.name) == "" {
				return false
			}
		}
		return true
	})
	l.put("config", settings)
	l.leader()
	l.standing("after")
	l.count() // it is a race, so that rows are lost in some runs only
}
