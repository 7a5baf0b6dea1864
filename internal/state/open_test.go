package state

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/trimmed"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// TestFetchAfterAWrongCopy has another database in the first store. That shows only after all of it is written.
func TestFetchAfterAWrongCopy(t *testing.T) {
	right, wrong := bytes.Repeat(append([]byte("row"), make([]byte, 4093)...), 1000), bytes.Repeat([]byte("x"), 4096_000)
	snap := catalog.NewSnapshot(catalog.NewID(catalog.KindLine), time.Now(), 1, false)
	stores := []repository.Named{{Name: "main", Store: memory.New(nil)}, {Name: "offsite", Store: memory.New(nil)}}
	open := func(stores ...repository.Named) *repository.Repository {
		repo, err := repository.New(repository.Options{Cluster: "dcs", Stores: stores})
		if err != nil {
			t.Fatal(err)
		}
		return repo
	}
	m := catalog.Manifest{Codec: catalog.CodecZstd}
	for i, data := range [][]byte{wrong, right} {
		upload, err := open(stores[i]).Begin(t.Context(), snap)
		if err == nil {
			m.Data, err = upload.Data(t.Context(), func(context.Context) (io.ReadCloser, error) {
				return io.NopCloser(bytes.NewReader(data)), nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	f, err := os.Create(filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var written int64
	fetch := func(r Fetcher) (*trimmed.Layout, error) {
		db := &Database{File: f}
		count := onFetch{progress.Discard{}, func(n int64) { written += n }}
		_, err := Stored(r, snap, m).fetch(t.Context(), db, OpenOptions{Trim: true, Progress: count})
		return db.Layout, err
	}
	if _, err := fetch(open(stores[0])); !errors.Is(err, repository.ErrVerify) {
		t.Errorf("the wrong copy alone: %v", err)
	}
	layout, err := fetch(open(stores...))
	if err != nil || layout == nil || written != m.Data.Bytes {
		t.Fatalf("trimmed: %t, %d bytes of progress, %v", layout != nil, written, err)
	}
	got, err := io.ReadAll(io.NewSectionReader(trimmed.Reader{File: f, Layout: *layout}, 0, layout.Size))
	if err != nil || !bytes.Equal(got, right) {
		t.Errorf("the trimmed file has other contents, %v", err)
	}

	// The type of another program is asked for an ordinary file.
	layout, err = fetch(struct{ *repository.Repository }{open(stores...)})
	if got, _ = os.ReadFile(f.Name()); err != nil || layout != nil || !bytes.Equal(got, right) {
		t.Errorf("another type: trimmed: %t, %d bytes, %v", layout != nil, len(got), err)
	}
}
