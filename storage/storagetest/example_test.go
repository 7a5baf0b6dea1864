package storagetest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"strings"

	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/storagetest"
)

// CutOff shows what a program does if a download breaks. To test a store of your own, call Run.
func Example() {
	ctx := context.Background()
	store := memory.New(nil)
	_, err := store.Put(ctx, "note", strings.NewReader("hello, world"))
	if err != nil {
		log.Fatal(err)
	}
	r, err := storagetest.CutOff(store, 5, errors.New("connection lost")).Get(ctx, "note", 0)
	if err != nil {
		log.Fatal(err)
	}
	defer r.Close()
	text, err := io.ReadAll(r)
	fmt.Printf("%q: %v\n", text, err)
	// Output: "hello": connection lost
}
