package memory_test

import (
	"context"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/requorum/requorum/storage/memory"
)

// A test chooses the clock of the store, and so the times of its objects.
func Example() {
	ctx := context.Background()
	store := memory.New(func() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) })
	_, err := store.Put(ctx, "note", strings.NewReader("hello"))
	if err != nil {
		log.Fatal(err)
	}
	for object, err := range store.List(ctx, "", "") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(object.Key, object.Modified.Format(time.RFC3339))
	}
	// Output: note 2026-03-01T12:00:00Z
}
