package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
)

// All members are stopped, and the disk of one is lost. etcd must be started on the other two only: a member without
// its data would vote without what it has acknowledged.
func TestCheckAdvisesNoStartWithoutData(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 3}})
	s.configure()
	s.Kill(t)
	s.Members[2].Wipe(t)
	r := s.run("check", "dcs")
	for _, want := range []string{"quorum lost: start etcd on etcd1 and etcd2\n",
		"etcd on etcd3 is stopped", "do not start it; once the cluster serves: requorum replace-member dcs etcd3"} {
		if !strings.Contains(r.Stdout+r.Stderr, want) {
			t.Errorf("check does not report %q:\n%s", want, r)
		}
	}
}

// A directory that only has the name of a new backup does not count as one.
func TestCheckReadsTheNewestManifest(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	b := s.backup()
	dirs, err := filepath.Glob(s.storeDir() + "/dcs/snapshots/*/*" + b.ID)
	if err != nil || len(dirs) != 1 {
		t.Fatal(dirs, err)
	}
	write(t, dirs[0]+"/manifest.json", []byte("x"))
	s.run("check", "dcs").Exits(t, 2, "there is no backup")
}
