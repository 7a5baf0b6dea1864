package patroni

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// Patroni switches over on the restored cluster before the rollback, so the old data dirs name an outdated leader.
func TestRollback(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	for name, serves := range map[string]bool{"etcd serves": true, "Patroni is restarted after the plan": false} {
		t.Run(name, func(t *testing.T) { rollBack(t, serves) })
	}
}

func rollBack(t *testing.T, serves bool) {
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(50)
	l.backup()
	before, _ := l.leader().ask("/patroni")
	l.etcd.Kill(t) // the data dirs stay: there is something to roll back to
	l.restore(agents.NoLoss)
	// If Patroni has demoted the primary meanwhile, only the etcd that is rolled back has recorded who led next.
	restored, _ := l.leader().ask("/patroni")
	mayMissPrimary := !serves && restored.Timeline != before.Timeline
	l.switchover("b")
	l.writer.more(100)
	if !serves {
		l.etcd.Kill(t)
	}
	l.block(planned)
	begun := l.begin("-o", "json", "rollback", "dcs", "--yes", "--discard-writes")
	l.reach(planned)
	if b := l.node("b"); !serves {
		b.restartPatroni() // it does not answer again without etcd
		l.until("Patroni of b to end", func() bool { return !listening(b.rest) })
	}
	l.unblock(planned)
	result := begun.Wait(t).Exits(t, command.ExitOK)
	want := agents.NoLoss
	if mayMissPrimary && strings.Contains(result.Stdout, fmt.Sprint("the primary of timeline ", restored.Timeline)) {
		want = agents.Converged
	}
	if v := reported(t, result).verdict(t); v.Verdict != want {
		t.Errorf("verdict %s, want %s", v.Verdict, want)
	}
	l.writer.more(20)
	l.accounted("b")
}

func saveSnapshot(t *testing.T, client *clientv3.Client, path string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stream, err := client.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(f, stream); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// Without a usable backup, a restore changes nothing and names what to try. At first the store is empty, then all
// backups are damaged. Without --from store, the disks of the members replace the backup.
func TestNoUsableBackup(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(50)
	l.etcd.Kill(t)
	l.requorum("restore", "dcs", "--yes", "--from", "store").Exits(t, command.ExitNothing, "--from file:FILE")
	l.restore(agents.NoLoss)
	l.writer.more(20)
	backups, err := filepath.Glob(filepath.Join(l.dir, "store", "dcs", "snapshots", "*", "*", "db.zst*"))
	if err != nil || len(backups) == 0 { // the restore has taken one
		t.Fatalf("%v, %v", backups, err)
	}
	for _, file := range backups {
		damage(t, file)
	}
	l.etcd.Kill(t)
	l.requorum("restore", "dcs", "--yes", "--from", "store").Exits(t, command.ExitVerify)
	l.etcd.Start(t)
	l.leader()
	l.writer.more(20)
	l.accounted()
}

// damage changes one byte of a file in a store, which are read-only.
func damage(t *testing.T, file string) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 0xff
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
}
