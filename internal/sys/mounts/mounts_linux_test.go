package mounts

import (
	"os"
	"path/filepath"
	"testing"
)

func TestBind(t *testing.T) {
	if m := newMount("/data/etcd/", "/var/lib/etcd", "ro,bind", "fstab"); m.Bound != "/data/etcd" {
		t.Errorf("got %+v", m)
	}
}

func TestFindMissing(t *testing.T) {
	empty, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink("/proc", link); err != nil {
		t.Fatal(err)
	}
	expected := []Mount{{Point: "/"}, {Point: "none"}, {Point: "/proc"}, {Point: link}, {Point: empty}}
	for dir, want := range map[string]string{
		empty: empty, empty + "/backups": empty, empty + "-other": "", "/proc/backups": "", link + "/backups": "",
	} {
		if m, found := FindMissing(expected, dir); m.Point != want || found != (want != "") {
			t.Errorf("%s: got %q, %t, want %q", dir, m.Point, found, want)
		}
	}
}
