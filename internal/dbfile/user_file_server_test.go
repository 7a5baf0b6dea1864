package dbfile_test

import (
	"crypto/sha256"
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// extract returns the checked database of a user's file.
func extract(t *testing.T, path string) (dbfile.Report, dbfile.Extracted, error) {
	t.Helper()
	spool := t.TempDir()
	dst, err := os.Create(filepath.Join(spool, "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer dst.Close()

	x, err := dbfile.UserFile{Path: path}.Extract(t.Context(), dst, func(int64) {})
	if left, _ := os.ReadDir(spool); len(left) != 1 {
		t.Errorf("%s has left %v in the spool", path, left)
	}
	if err != nil {
		return dbfile.Report{}, x, err
	}
	return check(t, dst, dbfile.CheckOptions{}), x, nil
}

// sumFiles returns the checksum of each file below a directory.
func sumFiles(t *testing.T, dir string) map[string][sha256.Size]byte {
	sums := map[string][sha256.Size]byte{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		sums[path] = sha256.Sum256(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sums
}

// The copy of a data dir gives all that its server had acknowledged, and is still known as that cluster's.
func TestCopyOfADataDir(t *testing.T) {
	t.Parallel()
	need.Programs(t, "tar")
	for _, version := range etcdtest.UsualVersions() {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			c := etcdtest.StartCluster(t, etcdtest.Options{Version: version, Members: 1,
				ExtraFlags: []string{"--snapshot-count=100", "--backend-batch-interval=1h"}})
			m, client := c.Members[0], c.Client(t)
			runWorkload(t, client, rand.New(rand.NewPCG(1, 2)), 140)
			last := etcdtest.Put(t, client, "/late", "only in the log")
			m.Kill(t)

			archive := filepath.Join(t.TempDir(), "copy.tar")
			tar := exec.Command("tar", "--sparse", "-cf", archive, "-C", m.DataDir, "member/wal", "member/snap")
			if out, err := tar.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			alone, _, err := extract(t, databaseOf(m))
			if err != nil || alone.Revision >= last {
				t.Fatalf("the database must lack the last write: revision %d of %d, %v", alone.Revision, last, err)
			}

			before := sumFiles(t, m.DataDir)
			var hashes []dbfile.HashKV
			for _, path := range []string{m.DataDir, archive} {
				got, _, err := extract(t, path)
				if err != nil || got.Revision != last {
					t.Fatalf("%s: revision %d, want %d: %v", path, got.Revision, last, err)
				}
				if !reflect.DeepEqual(got.Members, alone.Members) || got.StorageVersion != alone.StorageVersion {
					t.Errorf("%s: members %v of %q, want %v of %q", path, got.Members, got.StorageVersion, alone.Members,
						alone.StorageVersion)
				}
				hashes = append(hashes, got.HashKV)
			}
			if !maps.Equal(before, sumFiles(t, m.DataDir)) {
				t.Error("the data dir was changed")
			}

			m.Start(t)
			m.WaitHealthy(t)
			served := hashKV(t, client, m.ClientURL, last)
			if hashes[0].Hash != served.Hash || hashes[1].Hash != served.Hash {
				t.Errorf("extracted %+v, the server itself has %+v", hashes, served)
			}
		})
	}
}

func TestIncompleteCopyOfADataDir(t *testing.T) {
	t.Parallel()
	c := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	m := c.Members[0]
	last := etcdtest.Put(t, c.Client(t), "/key", "value")
	m.Stop(t)
	segments, _ := filepath.Glob(filepath.Join(m.DataDir, "member/wal/*.wal"))

	expect := func(what, path, note string) {
		t.Helper()
		if got, x, err := extract(t, path); err != nil || got.Revision != last || !strings.Contains(x.Note, note) {
			t.Errorf("%s: revision %d of %d, %+v, %v", what, got.Revision, last, x, err)
		}
	}
	expect("member", filepath.Join(m.DataDir, "member"), "raft log: 0")
	expect("snap", filepath.Join(m.DataDir, "member/snap"), "raft log: 0")
	for _, path := range []string{filepath.Dir(m.DataDir), segments[0]} {
		if _, _, err := extract(t, path); err == nil || !strings.Contains(err.Error(), "member/snap/db") {
			t.Errorf("%s: %v", path, err)
		}
	}

	if err := os.Truncate(segments[0], 1<<20); err != nil {
		t.Fatal(err)
	}
	expect("a cut log", m.DataDir, "is damaged")
	if err := os.RemoveAll(filepath.Dir(segments[0])); err != nil {
		t.Fatal(err)
	}
	expect("no log", m.DataDir, "no member/wal")
}

// A log on the database of another history would build a state that never existed.
func TestCopyWithAForeignDatabase(t *testing.T) {
	t.Parallel()
	c := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	m := c.Members[0]
	etcdtest.Put(t, c.Client(t), "/key", "value")
	m.Stop(t)
	other := map[string][]byte{"/other": {1}}
	if err := errors.Join(os.Remove(databaseOf(m)), dbfile.New(databaseOf(m), other)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := extract(t, m.DataDir); !errors.Is(err, dbfile.ErrForeign) {
		t.Error(err)
	}
}
