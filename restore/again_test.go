package restore_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
)

// loseDisk removes a member's data dir with all that lies beside it, and the spool.
func (b *bed) loseDisk(m *etcdtest.Member) {
	b.t.Helper()
	beside, err := filepath.Glob(m.DataDir + ".*")
	if err != nil {
		b.t.Fatal(err)
	}
	for _, path := range append(beside, m.DataDir, b.Spool) {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			if err := os.RemoveAll(path); err != nil {
				b.t.Fatal(err)
			}
		}
	}
}

// With many users, roles and leases, a database that is prepared again has other bytes. The run must continue with it.
func TestPreparedAgainWithOtherBytes(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 3})
	c := b.fill(50)
	for i := range 300 {
		name := fmt.Sprintf("name-%d", i)
		_, err := c.UserAddWithOptions(t.Context(), name, "", &clientv3.UserAddOptions{NoPassword: true})
		if err == nil {
			_, err = c.RoleAdd(t.Context(), name)
		}
		if err != nil {
			t.Fatal(err)
		}
		etcdtest.Lease(t, c, time.Hour, "/kept/"+name)
	}
	b.KeepLeased = []string{"/kept/"}
	b.backup()
	want := unleased(b.rows())
	b.kill(t, "restore", "done:exchange")
	b.loseDisk(b.Members()[2])
	if out, _, err := b.process("restore", ""); err != nil {
		t.Fatalf("the same command again: %v\n%s", err, out)
	}
	b.WaitHealthy(t)
	etcdtest.MustEqual(t, want, unleased(b.rows()))
}
