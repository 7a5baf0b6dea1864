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
	p := &memberDirs{data: filepath.Join(dir, "etcd")}
	const fstab, unit = "etc/fstab", "etc/systemd/system/data.mount"
	for _, c := range []struct {
		file, text string
		refused    bool
	}{
		{fstab, "/dev/sdb " + dir + " ext4 nofail 0 2", true},
		{fstab, "/dev/sdb " + dir + "/ ext4 ro,noauto 0 2", true},
		{fstab, "/dev/sdb " + dir + "/etcd/member/snap ext4 defaults", true},
		{unit, "[Mount]\nWhat=/dev/sdb\nWhere = " + dir + "/etcd", true},
		{unit, "[Mount]\nWhat=/dev/sdb\nWhere=" + dir + "/other", false},
		{fstab, "#/dev/sdb " + dir + " ext4 nofail 0 2", false},
		{fstab, "/dev/sda / ext4 defaults 0 1\n/dev/sdb /usr xfs defaults\n/swap none swap sw", false},
	} {
		root := t.TempDir()
		file := filepath.Join(root, c.file)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(c.text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := p.refuseUnmounted(expectedMounts(root)); (err != nil) != c.refused {
			t.Errorf("%s: %v", c.text, err)
		}
	}
}
