package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The tests of this file are about users who have no backup and no snapshot, but another copy.

func TestOnlyCopyIsADataDir(t *testing.T) {
	t.Parallel()
	need.Programs(t, "tar", "gzip")
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1, ExtraFlags: []string{"--backend-batch-interval=1h"}}})
	s.fill(20, 20)
	etcdtest.Put(t, s.Client(t), "/late", "only in the log")
	want := s.rows()
	s.configureVersion()
	s.Kill(t)
	s.typed("cp -a "+s.Members[0].DataDir+" copy && tar -czf copy.tar.gz copy/member/wal copy/member/snap", command.ExitOK)
	s.Wipe(t)

	for path, value := range map[string]string{"./copy": "only in the log", "copy/member/snap/db": ""} {
		if got := s.run("get", "/late", path, "--print-value-only").Exits(t, command.ExitOK).Stdout; got != value {
			t.Errorf("%s has %q, want %q", path, got, value)
		}
	}
	s.restore("--from", "file:copy.tar.gz")
	etcdtest.MustEqual(t, want, s.rows())

	etcdtest.Delete(t, s.Client(t), "/late")
	s.run("restore-keys", "/late", "--from", "file:copy", "--yes").Exits(t, command.ExitOK)
	if got := s.keysBelow("/late"); len(got) != 1 {
		t.Errorf("/late is not back: %v", got)
	}
}

func TestOnlyCopyIsJSON(t *testing.T) {
	s := newSingleSite(t)
	client := s.Client(t)
	for key, value := range map[string]string{"/app/a": "1", "/app/b": "\x00\xff", "/app/empty": "", "/other": "x"} {
		etcdtest.Put(t, client, key, value)
	}
	s.backup()
	values := func() (all string) {
		for _, kv := range s.keysBelow("/") {
			all += string(kv.Key) + "=" + string(kv.Value) + " "
		}
		return all
	}
	want := values()

	for name, printed := range map[string]command.Result{
		"etcdctl.json": s.startEtcdctl("get", "/app/", "--prefix", "-w", "json").Wait(t),
		"own.json":     s.run("get", "/app/", "--prefix", "-o", "json"),
	} {
		write(t, filepath.Join(s.dir, name), []byte(printed.Exits(t, command.ExitOK).Stdout))
		etcdtest.Delete(t, client, "/app/b")
		etcdtest.Delete(t, client, "/app/empty")
		etcdtest.Put(t, client, "/app/a", "2")
		broken, from := values(), "--from=file:"+name

		s.run("restore-keys", from, "--exact", "--yes").Exits(t, command.ExitUsage)
		refused := s.run("restore", from).Exits(t, command.ExitUsage)
		offered := refused.Stderr[strings.LastIndex(refused.Stderr, "requorum restore-keys"):]
		if plan := s.typed(offered, command.ExitOK); strings.Contains(plan, "/other") || values() != broken {
			t.Errorf("%s: the plan has written, or concerns a key that the file lacks:\n%s", name, plan)
		}

		var done struct{ Saved string }
		putBack := []string{"restore-keys", from, "--overwrite", "--yes", "-o", "json"}
		if s.run(putBack...).Exits(t, command.ExitOK).Decode(t, &done); values() != want {
			t.Errorf("%s: got %q, want %q", name, values(), want)
		}
		if s.run("restore-keys", "--undo", done.Saved, "--yes").Exits(t, command.ExitOK); values() != broken {
			t.Errorf("%s: after the undo: got %q, want %q", name, values(), broken)
		}
	}
}
