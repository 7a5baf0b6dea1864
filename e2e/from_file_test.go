package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The snapshots of a cluster that was restored by other means continue in the same store, once a person confirms that.
func TestBackupFromFileAfterRestoreByHand(t *testing.T) {
	need.Tier(t, need.Nightly)
	s := newSingleSite(t)
	s.file("talos.yaml", `clusters:
  dcs: {distribution: talos, stores: [main], objectives: {rpo: 90m}}
stores: {main: {file: {path: talos}}}
spool_dir: spool
allow_tmpfs_spool: true
`)
	run := func(line string) command.Result { return s.run(strings.Fields("-c talos.yaml " + line)...) }
	save := func(c *etcdtest.Cluster, name string) (backUp string) {
		etcdtest.Put(t, c.Client(t), "last", name)
		s.saveSnapshot(name, c.Endpoints()[0])
		return "backup dcs --from-file " + name
	}
	setAge := func(name string, age time.Duration) {
		if err := os.Chtimes(filepath.Join(s.dir, name), time.Now(), time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	run(save(s.Cluster, "old.db")).Exits(t, command.ExitOK)
	for range 10 {
		etcdtest.Put(t, s.Client(t), "last", "given up")
	}
	run(save(s.Cluster, "newer.db")).Exits(t, command.ExitOK)

	elsewhere := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	for _, c := range []*etcdtest.Cluster{s.Cluster, elsewhere} {
		c.Stop(t)
		c.Wipe(t)
		m := c.Members[0]
		tool(t, etcdutl(t), "snapshot", "restore", filepath.Join(s.dir, "old.db"), "--name", m.Name,
			"--data-dir", m.DataDir, "--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL)
		c.Start(t)
		etcdtest.Put(t, c.Client(t), "address", m.PeerURL)

		offers := offered(t, run(save(c, "restored.db")).Exits(t, command.ExitRefused))
		replace := strings.Join(offers[len(offers)-1], " ")

		// The flag passes neither a fresh copy of a stored snapshot, nor an old file.
		setAge("old.db", 0)
		run(strings.Replace(replace, "restored.db", "old.db", 1)).Exits(t, command.ExitRefused, "stored already")
		setAge("restored.db", time.Hour)
		run(replace).Exits(t, command.ExitRefused, "older than backup")

		setAge("restored.db", 0)
		run(replace).Exits(t, command.ExitOK)
		run(save(c, "next.db")).Exits(t, command.ExitOK)
		run("check dcs").Exits(t, command.ExitOK)
		run("config check").Exits(t, command.ExitOK)
		run("get dcs address --at latest").Exits(t, command.ExitOK, m.PeerURL)
	}
	run("export dcs --prepared -f raised.db").Exits(t, command.ExitOK)
}
