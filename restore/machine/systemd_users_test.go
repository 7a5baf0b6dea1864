package machine

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

// Whom a unit runs as is asked of the system, which may know users from elsewhere than files.
func TestUnitOwner(t *testing.T) {
	dir := t.TempDir()
	const getent = "#!/bin/sh\ncase $1-$2 in\npasswd-etcd) echo etcd:x:995:994:etcd:/var/lib/etcd:/bin/false " +
		";;\ngroup-ops) echo ops:x:1200: ;;\n*) exit 2 ;;\nesac\n"
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte(getent), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for _, c := range []struct {
		user, group string
		want        *Owner
	}{
		{"", "", &Owner{UID: 0, GID: 0}},
		{"etcd", "", &Owner{UID: 995, GID: 994}},
		{"etcd", "ops", &Owner{UID: 995, GID: 1200}},
		{"", "ops", &Owner{UID: 0, GID: 1200}},
		{"4711", "4712", &Owner{UID: 4711, GID: 4712}},
		{"4711", "", nil},
		{"nobody-knows", "", nil},
		{"etcd", "nobody-knows", nil},
	} {
		if got := ownerOfUnit(c.user, c.group); !reflect.DeepEqual(got, c.want) {
			t.Errorf("User=%s Group=%s: %+v, want %+v", c.user, c.group, got, c.want)
		}
	}
}
