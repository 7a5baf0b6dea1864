package file_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/storage/file"
)

// Each object is an ordinary file below the directory of the store.
func Example() {
	dir, err := os.MkdirTemp("", "store")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	store, err := file.New(file.Options{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	_, err = store.Put(context.Background(), "dcs/note", strings.NewReader("hello"))
	if err != nil {
		log.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "dcs", "note"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(text))
	// Output: hello
}
