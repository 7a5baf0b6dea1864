package local

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/restore/hostapi"
)

// A cluster has version 3.0.0 until each member has reported its own.
func TestVersionOfADisk(t *testing.T) {
	for stored, want := range map[string]string{"3.0.0": "", "3.5.0": "3.5.0"} {
		r := newRig(t, t.TempDir())
		path := filepath.Join(r.member.DataDir, "member", "snap", "db")
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), dbfile.New(path, nil)); err != nil {
			t.Fatal(err)
		}
		db, err := bolt.Open(path, 0o600, nil)
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(db.Update(func(tx *bolt.Tx) error {
			return tx.Bucket([]byte("cluster")).Put([]byte("clusterVersion"), []byte(stored))
		}), db.Close())
		s, inspectErr := r.h.Inspect(t.Context(), hostapi.InspectRequest{Member: r.member, Log: true})
		if err := errors.Join(err, inspectErr); err != nil || s.Log == nil || s.Log.Version != want {
			t.Errorf("with %s: got %+v, %v; want version %q", stored, s.Log, err, want)
		}
	}
}
