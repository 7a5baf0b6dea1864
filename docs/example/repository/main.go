// Usage: example ENDPOINT STORE DATA_DIR. It backs etcd up, lists the backups, and restores a copy.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/repository"
)

func main() {
	requorum.RunChild()

	ctx := context.Background()
	stores := []repository.Named{{Name: "main", Store: must(file.New(file.Options{Dir: os.Args[2]}))}}
	repo := must(repository.New(repository.Options{Cluster: "default", Stores: stores}))

	must(requorum.Backup(ctx, repo, clientv3.Config{Endpoints: []string{os.Args[1]}}, "spool"))

	for _, backup := range must(repo.Snapshots(ctx)) {
		fmt.Println("backup", backup.ID, "has revision", backup.Revision)
	}

	options := requorum.RestoreOptions{DataDir: os.Args[3], SpoolDir: "spool", As: "copy"}
	plan := must(requorum.RestoreDataDir(ctx, repo, options))
	fmt.Println("restored", plan.Prepared.Keys, "keys")
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
