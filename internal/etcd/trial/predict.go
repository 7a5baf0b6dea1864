package trial

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/requorum/requorum/internal/etcd/dbfile"
)

// Predict returns the hash that every member must have that starts on the prepared database at path, and proves that
// etcd accepts the database. "The trial start" in restore/DESIGN.md explains why a sample of a large one is enough.
func Predict(ctx context.Context, path string, revision int64) (dbfile.HashKV, error) {
	db, err := os.Open(path)
	if err != nil {
		return dbfile.HashKV{}, err
	}
	defer db.Close()
	if info, err := db.Stat(); err == nil && info.Size() > dbfile.SampleAbove {
		if hash, agrees, err := predictBySample(ctx, db, revision); agrees || err != nil {
			return hash, err
		}
	}
	served, err := Serve(ctx, filepath.Dir(path), db, revision)
	return dbfile.HashKV(served.Hash), err
}

// predictBySample checks every page and row of db, computes its hash, and starts etcd on a sample. agrees reports
// whether etcd has the hash for the sample that is computed in the same way.
func predictBySample(ctx context.Context, db *os.File, revision int64) (hash dbfile.HashKV, agrees bool, err error) {
	whole, err := dbfile.CheckInChild(ctx, db, dbfile.CheckOptions{Unhashed: true})
	if err != nil {
		return hash, false, err
	}
	dir, remove, err := NewDir(filepath.Dir(db.Name()))
	if err != nil {
		return hash, false, err
	}
	defer remove()
	path := filepath.Join(dir, "sample")
	if err := dbfile.WriteSample(ctx, db.Name(), path, whole); err != nil {
		return hash, false, err
	}
	sample, err := os.Open(path)
	if err != nil {
		return hash, false, err
	}
	defer sample.Close()
	computed, err := dbfile.CheckInChild(ctx, sample, dbfile.CheckOptions{Unhashed: true})
	if err != nil {
		return hash, false, fmt.Errorf("the sample of the database: %w", err)
	}
	served, err := Serve(ctx, dir, sample, revision)
	return whole.HashKV, dbfile.HashKV(served.Hash) == computed.HashKV, err
}
