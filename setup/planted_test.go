package setup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

func TestKeyOfAnotherUserIsNotAdopted(t *testing.T) {
	need.Root(t)
	dir := t.TempDir()
	key := filepath.Join(dir, "requorum.key")
	if err := errors.Join(os.WriteFile(key, nil, 0o600), os.Chown(key, 12345, 0), os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	if err := disk.RefusePlanted(key); err != nil {
		t.Errorf("only root can have put the file there, but: %v", err)
	}

	if err := os.Chmod(dir, 0o777|os.ModeSticky); err != nil {
		t.Fatal(err)
	}
	if _, err := findEarlierKeys(key); err == nil || !strings.Contains(err.Error(), "another user") {
		t.Errorf("in a shared directory: got %v, want a refusal", err)
	}

	t.Setenv("SUDO_UID", "12345")
	if err := disk.RefusePlanted(key); err != nil {
		t.Errorf("the file is that of the user who has called sudo, but: %v", err)
	}
}
