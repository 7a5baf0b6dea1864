package repository

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/storagetest"
)

// After a denied read, a bucket asks its listing whether the object exists. A listing can be late, so its answer must
// neither take a backup back nor prove that nothing is hidden.
func TestDeniedAndUnlistedProvesNothing(t *testing.T) {
	s := storagetest.Break(memory.New(nil), storagetest.Faults{
		Get: func(string, int64) error { return errors.Join(fs.ErrNotExist, storage.ErrDenied) },
	})
	if isGone(t.Context(), s, "k") {
		t.Error("the object counts as gone")
	}
	if err := refuseHiddenObject(t.Context(), s, "k"); !errors.Is(err, storage.ErrDenied) {
		t.Errorf("looking for a hidden object: %v, want ErrDenied", err)
	}
}
