package backup

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/storage/catalog"
)

// Another program cannot make a client, and may forget the repository. Both are errors, and no nil pointers.
func TestIncompleteOptions(t *testing.T) {
	_, err := Take(t.Context(), TakeOptions{})
	if err == nil || !strings.Contains(err.Error(), "requorum.Backup") {
		t.Errorf("Take: got %v, want the function that connects", err)
	}

	err = Export(t.Context(), catalog.Snapshot{}, "file", ExportOptions{})
	if err == nil || !strings.Contains(err.Error(), "repository") {
		t.Errorf("Export: got %v, want that the repository is missing", err)
	}
}
