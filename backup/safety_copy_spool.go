package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/repository"
)

// SafetyCopyPlaces are where a cluster's data can be saved: its stores, and a directory store in the spool.
type SafetyCopyPlaces struct {
	Stores repository.Options
	Take   TakeOptions // without Repository
	// Decrypted means that the database has values in plain that the cluster stores encrypted.
	Decrypted bool
	// HasNoStore means that the call names no store, so the spool is the intended place.
	HasNoStore bool
}

// spoolStoreDir returns the directory of the store in a spool.
func spoolStoreDir(spool string) string { return filepath.Join(spool, "saved") }

// openSpoolRepository returns a repository like that of o, in the spool.
func openSpoolRepository(spool string, o repository.Options) (*repository.Repository, error) {
	dir, err := file.New(file.Options{Dir: spoolStoreDir(spool)})
	if err != nil {
		return nil, err
	}
	o.Path, o.Stores = "", []repository.Named{{Name: spoolStoreDir(spool), Store: dir}}
	return repository.New(o)
}

// Store is [storeSafetyCopy] in the stores or, if none accepts the database or may get it in plain text, in the spool.
func (p SafetyCopyPlaces) Store(ctx context.Context, db *os.File, reason string) (result Result, err error) {
	if p.Take.Repository, err = repository.New(p.Stores); err != nil {
		return result, err
	}
	writer, refused := forWriting(ctx, p.Take.Repository, p.Decrypted)
	if refused == nil {
		p.Take.Repository, p.Stores.Recipients = writer, writer.Changes().Recipients
	}
	if refused == nil && !p.HasNoStore {
		if result, refused = storeBesideBackups(ctx, db, reason, p.Take); refused == nil || ctx.Err() != nil {
			return result, refused
		}
	}
	if p.Take.Repository, err = openSpoolRepository(p.Take.Spool.Dir, p.Stores); err == nil {
		result, err = storeAnywhere(ctx, db, reason, p.Take)
	}
	if err != nil {
		return result, errors.Join(refused, err)
	}
	if refused != nil {
		result.Warnings = append(result.Warnings, fmt.Sprintf("%s is only on this machine: %v", result.ID, refused))
	}
	return result, nil
}

// Containing returns the repository in the spool if it has the backup with this ID, and otherwise that of the stores.
func (p SafetyCopyPlaces) Containing(ctx context.Context, id string) (*repository.Repository, error) {
	if repo, err := openSpoolRepository(p.Take.Spool.Dir, p.Stores); err == nil && id != "" {
		if _, isThere := history.Load(ctx, repo).Backup(id); isThere { // the directory seldom exists
			return repo, nil
		}
	}
	return repository.New(p.Stores)
}

// SweepSafetyCopies deletes the saved imports in a spool that have expired. What it cannot delete is left to the next
// call.
func SweepSafetyCopies(ctx context.Context, spool string, now time.Time) {
	clusters, _ := os.ReadDir(spoolStoreDir(spool))
	for _, c := range clusters {
		repo, err := openSpoolRepository(spool, repository.Options{Cluster: c.Name()})
		if err != nil {
			continue
		}
		for _, d := range (catalog.Policy{}).Decide(now, "", history.Load(ctx, repo).Snaps) {
			if !d.Keep {
				_ = repo.Delete(ctx, d.Snapshot)
			}
		}
	}
}
