package local

import (
	"os"
	"path/filepath"
	"testing"
)

// Removing an old dir makes no room on another file system.
func TestKeptOn(t *testing.T) {
	dir := t.TempDir()
	p := &memberDirs{data: filepath.Join(dir, "etcd")}
	if err := os.Mkdir(p.data+".before-r1", 0o700); err != nil {
		t.Fatal(err)
	}
	for full, want := range map[string]int{dir: 1, "/dev": 0} {
		if got := p.keptOn(full, []string{"r1"}); len(got) != want {
			t.Errorf("on the file system of %s: %q", full, got)
		}
	}
}
