package repository_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"strings"
	"time"

	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// This example lists the backups of a cluster, and reads their manifests.
func Example() {
	ctx := context.Background()
	repo, err := repository.New(repository.Options{
		Cluster: "dcs", Stores: []repository.Named{{Name: "main", Store: memory.New(nil)}},
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := storeExampleBackup(ctx, repo); err != nil {
		log.Fatal(err)
	}

	backups, err := repo.Snapshots(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, b := range backups {
		m, err := repo.Manifest(ctx, b)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("revision %d with %d keys, in %v\n", m.Revision, m.Keys, b.Stores)
	}
	// Output: revision 42 with 7 keys, in [main]
}

// storeExampleBackup takes the place of "requorum backup". A repository does not look into the database.
func storeExampleBackup(ctx context.Context, repo *repository.Repository) error {
	upload, err := repo.Begin(ctx, catalog.NewSnapshot(catalog.NewID(catalog.KindLine), time.Now(), 42, false))
	if err != nil {
		return err
	}
	_, err = upload.Data(ctx, func(context.Context) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader("a database")), nil
	})
	if err != nil {
		upload.Abort(ctx)
		return err
	}
	_, err = upload.Commit(ctx, catalog.Manifest{Source: catalog.SourceImport, Revision: 42, Keys: 7})
	return err
}
