package restore_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/repository"
)

// countingStore counts the bytes that are read of one object.
type countingStore struct {
	storage.Store
	key  string
	read atomic.Int64
}

func (s *countingStore) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	r, err := s.Store.Get(ctx, key, offset)
	if err != nil || !strings.HasSuffix(key, s.key) {
		return r, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.TeeReader(r, byteCounter{&s.read}), r}, nil
}

type byteCounter struct{ n *atomic.Int64 }

func (c byteCounter) Write(p []byte) (int, error) {
	c.n.Add(int64(len(p)))
	return len(p), nil
}

// A restore that is refused because of the manifest, the configuration or the state of the hosts reads nothing of the
// database, which may have gigabytes. Only a dry run over a healthy cluster does, because its plan is complete.
func TestRefusedBeforeTheFetch(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(50)
	b.EnableAuth(t, "secret")
	b.Username, b.Password = "root", "secret"
	backup := b.backup()
	files, err := file.New(file.Options{Dir: b.Store})
	if err != nil {
		t.Fatal(err)
	}
	store := &countingStore{Store: files, key: backup.Data.Key}
	repo, err := repository.New(repository.Options{Cluster: "dcs", Stores: []repository.Named{{Name: "main",
		Store: store}}})
	if err != nil {
		t.Fatal(err)
	}
	prepare := func(change ...func(*options)) *restorer {
		r := b.restorer(nil, change...)
		r.Repository = repo
		store.read.Store(0)
		return r
	}
	refused := func(r *restorer, why string) {
		t.Helper()
		if _, err := r.Run(t.Context()); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("the restore ended with %v, want %q", err, why)
		}
		if n := store.read.Load(); n > 0 {
			t.Errorf("it was refused (%s) after %d of %d bytes were read", why, n, backup.Data.StoredBytes)
		}
	}

	refused(prepare(), "--replace-healthy dcs")
	plan, err := prepare().Plan(t.Context())
	if err == nil || !strings.Contains(err.Error(), "--replace-healthy dcs") || plan.TargetRevision == 0 {
		t.Errorf("a dry run over a healthy cluster ended with %v, and its plan is\n%s", err, plan.Text())
	}
	if n := store.read.Load(); n < backup.Data.StoredBytes {
		t.Errorf("the dry run read %d of %d bytes", n, backup.Data.StoredBytes)
	}

	b.Kill(t)
	b.Wipe(t)
	anonymous := prepare()
	anonymous.Credentials = restore.Credentials{}
	refused(anonymous, "authentication is enabled, but no user is given")
	listener, err := net.Listen("tcp", b.Members()[0].Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	openOtherDatabase(t)
	refused(prepare(), "is taken by process")
}

// openOtherDatabase keeps the database of another data dir open, as a parallel test can. That makes this process no
// etcd.
func openOtherDatabase(t *testing.T) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "member", "snap")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	db, err := os.Create(filepath.Join(dir, "db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
}

// firstChoice returns the first command that a refusal offers, or "".
func firstChoice(err error) string {
	if refusal, ok := errors.AsType[restore.Refusal](err); ok {
		return refusal.Offer.Choices[0].String()
	}
	return ""
}
