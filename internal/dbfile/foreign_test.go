package dbfile_test

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcdtest"
)

func databaseOf(m *etcdtest.Member) string { return filepath.Join(m.DataDir, "member", "snap", "db") }

// expectForeign judges the database at path by the raft log of a stopped member.
func expectForeign(t *testing.T, what, path string, m *etcdtest.Member, want bool) {
	t.Helper()
	wal := filepath.Join(m.DataDir, "member", "wal")
	log, err := dbfile.ReadLog(t.Context(), wal)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := dbfile.IsForeign(t.Context(), path, wal, log); got != want || err != nil {
		t.Errorf("%s: got %v, %v; want %v. The log is %+v", what, got, err, want, log)
	}
}

// saveSnapshot returns the path of a new snapshot.
func saveSnapshot(t *testing.T, c *clientv3.Client) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "snapshot.db")
	data, err := io.ReadAll(io.NewSectionReader(takeSnapshot(t, c), 0, math.MaxInt64))
	if err := errors.Join(err, os.WriteFile(path, data, 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

// restoreWithEtcdutl returns a data dir for the only member of a cluster, with the ids that it has now.
func restoreWithEtcdutl(t *testing.T, c *etcdtest.Cluster, snapshot string) (dataDir string) {
	t.Helper()
	m, dataDir := c.Members[0], filepath.Join(t.TempDir(), "restored")
	out, err := exec.CommandContext(t.Context(), etcdtest.Binary(t, "etcdutl", etcdtest.Latest), "snapshot", "restore",
		snapshot, "--data-dir", dataDir, "--name", m.Name, "--initial-cluster", c.InitialCluster(),
		"--initial-cluster-token", c.Token(), "--initial-advertise-peer-urls", m.PeerURL).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dataDir
}

// The servers write their databases only for a snapshot, so each log is ahead of its database.
func TestForeignDatabases(t *testing.T) {
	t.Parallel()
	for _, version := range etcdtest.UsualVersions() {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			o := etcdtest.Options{Version: version, Members: 1, ExtraFlags: []string{"--backend-batch-interval=1h"}}
			c, other := etcdtest.StartCluster(t, o), etcdtest.StartCluster(t, o)
			m, client := c.Members[0], c.Client(t)
			etcdtest.Put(t, other.Client(t), "/other", "cluster")
			ofOther := saveSnapshot(t, other.Client(t))
			other.Kill(t)

			runWorkload(t, client, rand.New(rand.NewPCG(1, 2)), 60)
			older := saveSnapshot(t, client)
			etcdtest.Put(t, client, "/kept", "value")
			etcdtest.Lease(t, client, time.Hour, "/leased")
			if _, err := client.Put(t.Context(), "/kept", "", clientv3.WithIgnoreValue()); err != nil {
				t.Fatal(err)
			}
			etcdtest.Compact(t, client, etcdtest.Delete(t, client, "/leased"))
			if _, err := client.Defragment(t.Context(), m.ClientURL); err != nil {
				t.Fatal(err)
			}
			etcdtest.Put(t, client, "/late", "only in the log")
			m.Kill(t)

			dataDir := restoreWithEtcdutl(t, c, older)
			restored := filepath.Join(restoreWithEtcdutl(t, c, older), "member", "snap", "db")
			expectForeign(t, "its own", databaseOf(m), m, false)
			expectForeign(t, "an older snapshot", older, m, false)
			expectForeign(t, "a restored snapshot", restored, m, true)
			expectForeign(t, "a snapshot of another cluster", ofOther, m, true)

			if version != etcdtest.Latest { // no other version starts on what this etcdutl writes
				return
			}
			m.Wipe(t)
			if err := os.CopyFS(m.DataDir, os.DirFS(dataDir)); err != nil {
				t.Fatal(err)
			}
			m.Start(t)
			m.WaitHealthy(t)
			takeSnapshot(t, c.Client(t))
			for range 10 { // to pass the raft index of the other cluster
				etcdtest.Put(t, c.Client(t), "/first", "only in the log")
			}
			m.Kill(t)
			expectForeign(t, "its own after etcdutl", databaseOf(m), m, false)
			expectForeign(t, "a restored snapshot after etcdutl", restored, m, true)
			expectForeign(t, "a snapshot of another cluster after etcdutl", ofOther, m, true)
		})
	}
}

// No entry in the log of such a member has written any row of its database.
func TestDatabaseFromTheLeaderIsNotForeign(t *testing.T) {
	t.Parallel()
	c := etcdtest.StartCluster(t, etcdtest.Options{
		ExtraFlags: []string{"--snapshot-count=20", "--snapshot-catchup-entries=1", "--backend-batch-interval=1h"},
	})
	leader, m := c.Leader(t), c.Followers(t)[0]
	client := c.Client(t, leader.ClientURL)
	etcdtest.Put(t, client, "/early", "value")
	m.Stop(t)
	old := filepath.Join(t.TempDir(), "db")
	if err := os.Link(databaseOf(m), old); err != nil {
		t.Fatal(err)
	}
	for i := range 50 {
		etcdtest.Put(t, client, "/missed", fmt.Sprint(i))
	}
	m.Start(t)
	m.WaitHealthy(t)
	etcdtest.Put(t, c.Client(t, m.ClientURL), "/late", "only in the log")
	c.Kill(t)

	log, err := dbfile.ReadLog(t.Context(), filepath.Join(m.DataDir, "member", "wal"))
	if err != nil || log.IsComplete {
		t.Fatalf("the member has got no snapshot: %+v, %v", log, err)
	}
	expectForeign(t, "its own", databaseOf(m), m, false)
	expectForeign(t, "the leader's", databaseOf(leader), m, false)

	// Until etcd has renamed the received file, the old database is still in place.
	received := filepath.Join(filepath.Dir(old), fmt.Sprintf("%016x.snap.db", log.Snapshot))
	if err := os.Link(databaseOf(m), received); err != nil {
		t.Fatal(err)
	}
	expectForeign(t, "the one before", old, m, false)
}
