package storage_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/memory"
)

// Objects cannot be replaced, and Prefix confines a program to a part of a store.
func Example() {
	ctx := context.Background()
	whole := memory.New(nil)
	part := storage.Prefix(whole, "backups")
	_, err := part.Put(ctx, "note", strings.NewReader("first"))
	if err != nil {
		log.Fatal(err)
	}
	_, err = part.Put(ctx, "note", strings.NewReader("second"))
	fmt.Println("exists already:", errors.Is(err, storage.ErrExists))

	for object, err := range whole.List(ctx, "", "") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(object.Key, object.Size)
	}
	// Output:
	// exists already: true
	// backups/note 5
}
