package e2e

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// The tests of this file copy another database over member/snap/db, and leave the raft log in place.

// writeIf applies an operation on the condition that its key has not changed since it was read, as Kubernetes does.
func (s *site) writeIf(op clientv3.Op) {
	s.t.Helper()
	client, key := s.Client(s.t), string(op.KeyBytes())
	got, err := client.Get(s.t.Context(), key)
	if err != nil {
		s.t.Fatal(err)
	}
	var revision int64
	if len(got.Kvs) > 0 {
		revision = got.Kvs[0].ModRevision
	}
	isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
	if r, err := client.Txn(s.t.Context()).If(isUnchanged).Then(op).Commit(); err != nil || !r.Succeeded {
		s.t.Fatalf("write %s: %v, %v", key, r, err)
	}
}

// writeWithConditions creates, updates and deletes keys below a prefix.
func (s *site) writeWithConditions(prefix string) {
	for i := range 6 {
		s.writeIf(clientv3.OpPut(prefix+strconv.Itoa(i%3), strings.Repeat(strconv.Itoa(i), 200)))
	}
	s.writeIf(clientv3.OpDelete(prefix + "0"))
}

// snapshotFile returns the path of a new snapshot of etcdctl.
func (s *site) snapshotFile() string {
	s.saveSnapshot("snapshot.db", s.Members[0].ClientURL)
	return filepath.Join(s.dir, "snapshot.db")
}

// restoredDatabase returns the database that etcdutl makes of a snapshot, with the flags of the site's cluster.
func (s *site) restoredDatabase(snapshot string, flags ...string) string {
	m, dir := s.Members[0], filepath.Join(s.t.TempDir(), "restored")
	tool(s.t, append([]string{etcdutl(s.t), "snapshot", "restore", snapshot, "--data-dir", dir, "--name", m.Name,
		"--initial-cluster", s.InitialCluster(), "--initial-cluster-token", s.Token(),
		"--initial-advertise-peer-urls", m.PeerURL}, flags...)...)
	return filepath.Join(dir, "member/snap/db")
}

// copyOverDatabases stops the cluster, and replaces the database of each member by a file.
func (s *site) copyOverDatabases(file string) {
	s.Stop(s.t)
	for _, m := range s.Members {
		write(s.t, filepath.Join(m.DataDir, "member/snap/db"), read(s.t, file))
	}
}

func TestRepairAfterADatabaseWasCopiedOver(t *testing.T) {
	t.Parallel()
	panics := []string{"--snapshot-count=10"} // without a raft snapshot, etcd itself would replay the log
	restoreWithRequorum := func(s *site) {
		s.backup()
		s.lose()
		s.restore()
	}
	for name, c := range map[string]struct {
		etcd    etcdtest.Options
		begin   func(*site)
		restore []string // flags of etcdutl
		isPlain bool     // the snapshot itself is copied
	}{
		"etcd panics":          {etcd: etcdtest.Options{Members: 3, ExtraFlags: panics}},
		"etcd would start":     {etcd: etcdtest.Options{Members: 1, Version: etcdtest.V34}},
		"a plain snapshot":     {etcd: etcdtest.Options{Members: 1, ExtraFlags: panics}, isPlain: true},
		"restored by etcdutl":  {etcd: etcdtest.Options{Members: 1}, begin: (*site).restoreByHand},
		"restored by requorum": {etcd: etcdtest.Options{Members: 1}, begin: restoreWithRequorum},
		"a raised revision": {etcd: etcdtest.Options{Members: 1},
			restore: []string{"--bump-revision=1000000000", "--mark-compacted"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, siteOptions{etcd: c.etcd})
			s.writeWithConditions("/first/")
			if c.begin != nil {
				c.begin(s)
			}
			s.writeWithConditions("/app/")
			file := s.snapshotFile()
			s.backup()
			s.writeWithConditions("/late/")
			want := s.rows()

			if c.isPlain { // it belongs to the log, so repair would try a start, and then ask
				s.copyOverDatabases(file)
				s.restore()
			} else {
				s.copyOverDatabases(s.restoredDatabase(file, c.restore...))
				s.run("repair", "--yes").Exits(t, command.ExitOK)
			}
			etcdtest.MustEqual(t, want, s.rows())
		})
	}
}

// The cluster was started empty, and has the id and the raft indexes of its backup again. Only the user knows whether
// the file or the log is meant, and neither the file nor the backup is a base for the log.
func TestCopiedDatabaseOfAnotherHistory(t *testing.T) {
	s := newSingleSite(t)
	s.writeWithConditions("/old/")
	s.backup()
	file := s.restoredDatabase(s.snapshotFile())
	s.lose()
	s.Start(t)
	s.WaitHealthy(t)
	s.writeWithConditions("/new/")
	s.writeWithConditions("/new/")
	want := s.rows()

	s.copyOverDatabases(file)
	s.run("repair", "--yes").Exits(t, command.ExitVerify, "--from survivor:etcd1", "--from store")
	s.run("repair", "--yes", "--from", "survivor:etcd1").Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, want, s.rows())
}
