package backup_test

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/backup"
)

func TestRoomInASpoolThatDoesNotExistYet(t *testing.T) {
	parent := t.TempDir()
	spool := backup.Spool{Dir: filepath.Join(parent, "new", "spool")}

	for size, want := range map[int64]error{1: nil, math.MaxInt64: backup.ErrSpool} {
		got := spool.CheckRoom(size)
		if !errors.Is(got, want) {
			t.Errorf("%d bytes: got %v, want %v", size, got, want)
		}
	}

	created, err := os.ReadDir(parent)
	if err != nil || len(created) > 0 {
		t.Errorf("it has created %v, %v", created, err)
	}
}
