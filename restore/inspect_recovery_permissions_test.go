package restore_test

import (
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
)

// A transaction that etcd 3.4 permitted, and that only the raft log has, is restored. The host does not know the
// version of its etcd here, so the report must have the doubt.
func TestSurvivorWithOlderPermissions(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1, Version: etcdtest.Versions()[0],
		ExtraFlags: []string{"--backend-batch-interval=1h"}})
	b.EnableAuth(t, "secret", etcdtest.User{Name: "app", Password: "app", Write: []string{"/app/"}})
	b.Username, b.Password = "root", "secret"
	b.backup()
	config := b.ClientConfig()
	config.Username, config.Password = "app", "app"
	app, err := clientv3.New(config)
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	if _, err := app.Txn(t.Context()).Then(clientv3.OpPut("/app/late", "v", clientv3.WithPrevKV())).Commit(); err != nil {
		t.Fatal(err)
	}
	killAll(t, b.Members())
	r := b.run(func(o *options) { o.TargetVersion = etcdtest.Versions()[0] })
	if !slices.ContainsFunc(b.rows(), func(row etcdtest.Row) bool { return row.Key == "/app/late" }) {
		t.Errorf("/app/late is lost; the source was %+v", r.Source)
	}
	if !strings.Contains(r.RPOBasis, "1 applied") || r.RPOSeconds == 0 {
		t.Errorf("RPO %v s (%s)", r.RPOSeconds, r.RPOBasis)
	}
}
