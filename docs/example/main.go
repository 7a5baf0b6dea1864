// Usage: example ENDPOINT STORE DATA_DIR. It backs etcd up, verifies and lists the backups, and restores a copy.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/requorum/requorum"
)

func main() {
	requorum.RunChild()

	ctx := context.Background()
	options := requorum.Options{Endpoints: []string{os.Args[1]}, SpoolDir: "spool", AllowTmpfsSpool: true}
	c := must(requorum.Open(ctx, os.Args[2], options))

	must(c.Backup(ctx))
	must(c.Verify(ctx, requorum.VerifyOptions{}))

	for _, backup := range must(c.List(ctx)) {
		fmt.Println("backup", backup.ID, "has revision", backup.Revision)
	}

	restored := must(c.RestoreDataDir(ctx, requorum.RestoreOptions{DataDir: os.Args[3], As: "copy"}))
	fmt.Print(restored.Summary)
	fmt.Println("restored", restored.Keys, "keys")
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Print(err)
		os.Exit(requorum.ExitCode(err))
	}
	return value
}
