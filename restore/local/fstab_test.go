package local

import (
	"os"
	"path/filepath"
	"testing"
)

// A restore beneath a disk that is not mounted would miss its data, and be covered by it at the next boot.
func TestUnmountedDisk(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	p, fstab := &memberDirs{data: filepath.Join(dir, "etcd")}, filepath.Join(dir, "fstab")
	for line, want := range map[string]int{
		"/dev/sdb " + dir + " ext4 nofail 0 2": 1, "#/dev/sdb " + dir + " ext4 nofail 0 2": 0,
		"/dev/sdb " + dir + " ext4 ro,noauto 0 2": 0, "/dev/sda / ext4 defaults 0 1": 0, "/dev/sdb /usr xfs defaults": 0,
	} {
		if err := os.WriteFile(fstab, []byte(line+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if found := p.checkMounts(fstab); len(found) != want {
			t.Errorf("%s: %+v", line, found)
		}
	}
}
