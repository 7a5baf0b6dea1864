package machine

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// A restore starts commands while it has files of a data dir open.
func TestOwnChildHasNoFileOpen(t *testing.T) {
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var commands sync.WaitGroup
	defer commands.Wait()
	for range 4 {
		commands.Go(func() {
			for range 100 {
				_ = exec.CommandContext(t.Context(), "true").Run() // only its start matters
			}
		})
	}
	for range 200 {
		if found, err := FindOpeners(dir); len(found) > 0 || err != nil {
			t.Fatalf("found %v, %v", found, err)
		}
	}
}
