package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// TestReadThePast reads keys from backups that were overwritten and deleted before these backups.
func TestReadThePast(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	client := s.Client(t)
	const binary = "\x00\x1b[2J\xff\r\n"
	first := etcdtest.Put(t, client, "/app/greeting", "hello")
	etcdtest.Put(t, client, "/app/binary", binary)
	old := s.backup()
	pause(old)
	changed := etcdtest.Put(t, client, "/app/greeting", "good morning")
	etcdtest.Put(t, client, "/other/key", "x")
	deleted := etcdtest.Delete(t, client, "/app/", clientv3.WithPrefix())
	s.backup()

	at := func(revision int64) string { return fmt.Sprint(revision) }
	s.run("get", "dcs", "/app/greeting").Exits(t, command.ExitOK, "was deleted at revision "+at(deleted),
		"--at "+at(deleted-1))
	for ref, want := range map[string]string{
		at(first): "hello", old.ID: "hello", at(changed - 1): "hello", at(changed): "good morning",
		at(deleted - 1): "good morning",
	} {
		r := s.run("get", "dcs", "/app/greeting", "--at", ref).Exits(t, command.ExitOK)
		if r.Stdout != "/app/greeting\n"+want+"\n" {
			t.Errorf("at %s, want %q:\n%s", ref, want, r)
		}
	}
	r := s.run("get", "dcs", "/app/binary", "--at", old.ID, "--print-value-only").Exits(t, command.ExitOK)
	if r.Stdout != binary {
		t.Errorf("the value %q arrived as %q", binary, r.Stdout)
	}
	r = s.run("get", "dcs", "", "--prefix", "--keys-only", "--at", at(deleted-1)).Exits(t, command.ExitOK)
	if r.Stdout != "/app/binary\n/app/greeting\n/other/key\n" {
		t.Errorf("wrong keys:\n%s", r)
	}
	var state struct {
		Revision int64
		Keys     []struct {
			Key         string
			ModRevision int64  `json:"mod_revision"`
			Binary      []byte `json:"value_base64"`
		}
	}
	s.run("get", "dcs", "/app/b", "--prefix", "--at", at(changed), "-o", "json").Exits(t,
		command.ExitOK).Decode(t, &state)
	if state.Revision != changed || len(state.Keys) != 1 || !bytes.Equal(state.Keys[0].Binary, []byte(binary)) {
		t.Errorf("wrong state %+v", state)
	}

	r = s.run("log", "dcs", "--prefix", "/app/", "--values").Exits(t, command.ExitOK, "good morning")
	if n := strings.Count(r.Stdout, " delete "); n != 2 || strings.ContainsAny(r.Stdout, "\x1b\r") {
		t.Errorf("%d deletions, want 2, and no control characters:\n%s", n, r)
	}
	var log struct {
		Changes []struct {
			Change, Key, After, Before string
			ModRevision                int64 `json:"mod_revision"`
		}
	}
	s.run("log", "dcs", "--since", old.ID, "-o", "json").Exits(t, command.ExitOK).Decode(t, &log)
	if len(log.Changes) != 4 || log.Changes[0].ModRevision != changed ||
		log.Changes[0].After != old.Time.Format("2006-01-02T15:04:05Z") {
		t.Errorf("wrong changes %+v", log.Changes)
	}

	etcdtest.Put(t, client, "/other/key", "y")
	r = s.run("diff", "dcs", at(deleted-1)).Exits(t, command.ExitOK, "of the running cluster",
		"0 added, 1 changed, 2 deleted")
	if r.Stdout != "deleted  /app/binary\ndeleted  /app/greeting\nchanged  /other/key\n" {
		t.Errorf("wrong differences:\n%s", r)
	}
	s.run("diff", "dcs", at(changed), at(first), "--prefix", "/app").Exits(t, command.ExitOK,
		"0 added, 1 changed, 1 deleted")

	// After a compaction, only earlier backups have the earlier changes, and no backup has the last one before it.
	etcdtest.Compact(t, client, etcdtest.Revision(t, client))
	etcdtest.Put(t, client, "/other/key", "z")
	s.backup()
	lost := fmt.Sprintf("revisions %d to %d are in no backup", deleted+1, deleted+1)
	r = s.run("log", "dcs", "--since", "1").Exits(t, command.ExitOK, lost)
	if n := strings.Count(r.Stdout, "\n"); n != 8 {
		t.Errorf("%d lines, want the header and 7 changes:\n%s", n, r)
	}
}

// TestPutDeletedKeysBack types the whole story: a prefix was deleted by mistake, and a backup was taken since. A writer
// continues all the time, and loses nothing.
func TestPutDeletedKeysBack(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	client := s.Client(t)
	items := etcdtest.FillOptions{Prefix: "/app/items/", Keys: 250}
	etcdtest.MustFill(t, client, items)
	session := etcdtest.Lease(t, client, time.Hour, "/app/items/session")
	patroni := map[string]string{"initialize": "7368941278412345678", "config": `{"ttl":30,"loop_wait":10,` +
		`"postgresql":{}}`,
		"history": `[[1,25165984,"no recovery target specified","2026-12-21T10:00:00+00:00","pg1"]]`}
	for name, value := range patroni {
		etcdtest.Put(t, client, "/service/main/"+name, value)
	}
	etcdtest.Put(t, client, "/elsewhere/pod", "k8s\x00\n\x09\n\x02v1\x12\x03Pod")
	etcdtest.Put(t, client, "/app/counter", "0") // the writer can start after the deletion

	ctx, stop := context.WithCancel(t.Context())
	acknowledged := make(chan int, 1)
	go func() {
		n := 0
		for ; ctx.Err() == nil; n++ {
			value := fmt.Sprint(n + 1)
			for _, key := range []string{"/app/counter", "/app/items/00000007"} {
				if _, err := client.Put(t.Context(), key, value); err != nil {
					t.Errorf("write %s: %v", key, err)
				}
			}
		}
		acknowledged <- n
	}()
	defer stop()

	for _, prefix := range []string{"/app/items/", "/service/", "/elsewhere/"} {
		etcdtest.Delete(t, client, prefix, clientv3.WithPrefix())
	}
	s.backup()

	var log struct {
		Changes []struct {
			Change, Key string
			ModRevision int64 `json:"mod_revision"`
		}
	}
	s.run("log", "dcs", "--prefix", "/app/items/00000001", "-o", "json").Exits(t, command.ExitOK).Decode(t, &log)
	last := log.Changes[len(log.Changes)-1]
	if last.Change != "delete" {
		t.Fatalf("the last change is %+v, want the deletion", last)
	}
	good := fmt.Sprint(last.ModRevision - 1)
	s.run("get", "dcs", items.Key(1), "--at", good).Exits(t, command.ExitOK, items.Value(1))
	s.run("diff", "dcs", good, "--prefix", "/app/items/").Exits(t, command.ExitOK, "deleted  "+items.Key(1),
		"250 deleted")

	if _, err := client.Revoke(t.Context(), session); err != nil {
		t.Fatal(err)
	}
	s.run("restore-keys", "dcs", "--prefix", "/app/", "--at", good).Exits(t, command.ExitUsage, "--yes")
	s.run("restore-keys", "dcs", "--prefix", "/app/", "--at", good, "--dry-run").Exits(t, command.ExitOK,
		"would write 249 keys")
	r := s.run("restore-keys", "dcs", "--prefix", "/app/", "--at", good, "--yes").Exits(t, command.ExitOK,
		"249 of 249 keys written",
		"leave      /app/items/session  (leased", "leave      /app/counter  (changed: --overwrite resets it)")
	s.run("restore-keys", "dcs", "--prefix", "/app/", "--at", good, "--yes").Exits(t, command.ExitOK,
		"nothing to write")
	stop()
	n := fmt.Sprint(<-acknowledged)
	want := map[string]string{"/app/counter": n, items.Key(7): n}
	for i := range items.Keys {
		if i != 7 {
			want[items.Key(i)] = items.Value(i)
		}
	}
	for _, row := range etcdtest.Rows(t, client) {
		if value, exists := want[row.Key]; strings.HasPrefix(row.Key, "/app/") && (!exists || row.Value != value) {
			t.Errorf("%v, want %q", row, value)
		}
		delete(want, row.Key)
	}
	if len(want) > 0 {
		t.Errorf("%d keys are missing:\n%s", len(want), r)
	}

	s.run("restore-keys", "dcs", "--key", "/elsewhere/pod", "--at", good, "--yes").
		Exits(t, command.ExitRefused, "/elsewhere/pod is an object of Kubernetes")
	s.run("restore-keys", "dcs", "--prefix", "/service/", "--at", good, "--yes").Exits(t, command.ExitPartly,
		"nothing to write",
		"leave      /service/main/history  (Patroni owns it)")
	s.run("restore-keys", "dcs", "--prefix", "/service/", "--at", good, "--yes", "--overwrite").Exits(t, command.ExitOK,
		"create     /service/main/config", "1 of 1 key written")
	etcdtest.Put(t, client, "/service/main/config", `{"ttl":30,"pause":true,"requorum_hold":{"pauses":true}}`)
	s.run("restore-keys", "dcs", "--prefix", "/service/", "--at", good, "--yes", "--overwrite").
		Exits(t, command.ExitPartly, "nothing to write", "a restore holds the scope")
	s.run("restore-keys", "dcs", "--prefix", "/app/counter", "--at", good, "--yes", "--overwrite").Exits(t,
		command.ExitOK,
		"overwrite  /app/counter", "1 of 1 key written")
}

// TestOpenThePast reads a past revision with a client. A key has a lease that has expired since.
func TestOpenThePast(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	client := s.Client(t)
	etcdtest.MustFill(t, client, etcdtest.FillOptions{Keys: 300})
	etcdtest.Lease(t, client, 2*time.Second, "/leased")
	revision := etcdtest.Revision(t, client)
	want := etcdtest.Rows(t, client)
	etcdtest.Delete(t, client, "/", clientv3.WithPrefix())
	s.backup()

	c := s.start("open", "dcs", "--at", fmt.Sprint(revision), "--spool-dir", t.TempDir())
	c.WaitStdout(t, "--keys-only")
	words := strings.Fields(c.Stdout.String())
	if len(words) < 3 || !strings.HasPrefix(words[2], "unix:///") {
		t.Fatalf("the command to try is %q", c.Stdout.String())
	}
	socket := strings.TrimPrefix(words[2], "unix://")
	if info, err := os.Stat(filepath.Dir(socket)); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the directory of the socket has mode %v, error %v; want 0700", info.Mode(), err)
	}
	etcdctl := etcdtest.Binary(t, "etcdctl", etcdtest.Latest)
	if keys := tool(t, etcdctl, words[1], words[2], "get", "--prefix", "", "--keys-only"); !strings.Contains(keys,
		want[0].Key) {
		t.Errorf("etcdctl prints %q, want %d keys", keys, len(want))
	}
	past, err := clientv3.New(clientv3.Config{Endpoints: []string{words[2]}, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer past.Close()
	if now := etcdtest.Revision(t, past); now != revision {
		t.Errorf("the server is at revision %d, want %d", now, revision)
	}
	etcdtest.MustEqual(t, want, etcdtest.Rows(t, past))
	c.Signal(t, syscall.SIGINT)
	c.Wait(t).Exits(t, command.ExitInterrupt)
	if _, err := os.Stat(filepath.Dir(socket)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the copy still exists: %v", err)
	}
}

// TestExportThePast restores an exported past revision with etcdutl, and with requorum. A key has a lease that has
// expired since.
func TestExportThePast(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	client := s.Client(t)
	first := s.backup()
	lost := etcdtest.Put(t, client, "kept", "x")
	etcdtest.MustFill(t, client, etcdtest.FillOptions{Keys: 300})
	etcdtest.Compact(t, client, etcdtest.Revision(t, client))
	want := etcdtest.Rows(t, client)
	etcdtest.Lease(t, client, time.Second, "/leader")
	revision := etcdtest.Revision(t, client)
	etcdtest.Delete(t, client, "/", clientv3.WithPrefix())
	until(t, "the end of the lease", func() bool { return len(etcdtest.Leases(t, client)) == 0 })
	newest := s.backup()

	snapshot := filepath.Join(s.dir, "past.db")
	var exported struct {
		ID       string
		Revision int64
	}
	s.run("export", "dcs", "--at", fmt.Sprint(revision), "-f", snapshot, "-o", "json").
		Exits(t, command.ExitOK, fmt.Sprintf("revision %d, from backup %s", revision, newest.ID)).Decode(t, &exported)
	if exported.ID != newest.ID || exported.Revision != revision {
		t.Errorf("exported %+v, want revision %d of %s", exported, revision, newest.ID)
	}
	s.run("export", "dcs", newest.ID, "--at", "5", "-f", filepath.Join(s.dir, "x.db")).Exits(t,
		command.ExitUsage, "either")
	s.run("export", "dcs", "--at", "", "-f", filepath.Join(s.dir, "x.db")).Exits(t, command.ExitUsage, "empty")
	s.run("export", "dcs", "--before", "/leader", "-f", filepath.Join(s.dir, "before.db")).
		Exits(t, command.ExitOK, fmt.Sprintf("/leader was deleted at revision %d", revision+1),
			fmt.Sprintf("%s at revision %d", newest.ID, revision))
	s.run("export", "dcs", "--before", "kept", "-f", filepath.Join(s.dir, "early.db")).Exits(t, command.ExitOK,
		fmt.Sprintf("kept was CREATED at revision %d", lost), fmt.Sprintf("%s at revision %d", first.ID, lost-1))
	s.run("export", "dcs", "--before", "/never", "-f", filepath.Join(s.dir, "never.db")).
		Exits(t, command.ExitNothing, "there is no key /never")

	s.run("export", "dcs", "--at", fmt.Sprint(lost), "-f", filepath.Join(s.dir, "nearest.db")).
		Exits(t, command.ExitOK, fmt.Sprintf("%s at revision %d", first.ID, first.Revision)) // lost is compacted

	s.lose()
	m := s.Members[0]
	tool(t, etcdutl(t), "snapshot", "restore", snapshot, "--name", m.Name, "--data-dir", m.DataDir,
		"--initial-cluster", s.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL,
		"--initial-cluster-token", s.Token())
	s.Start(t)
	client = s.Client(t)
	until(t, "the end of the lease of /leader", func() bool { return len(etcdtest.Leases(t, client)) == 0 })
	etcdtest.MustEqual(t, want, etcdtest.Rows(t, client))

	s.restore("--from", "file:"+snapshot, "--replace-healthy", "dcs")
	etcdtest.MustEqual(t, want, s.rows())
	if now := etcdtest.Revision(t, s.Client(t)); now <= newest.Revision {
		t.Errorf("the cluster continues at revision %d, but clients have seen %d", now, newest.Revision)
	}
}
