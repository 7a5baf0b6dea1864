package cluster_test

import (
	"slices"
	"testing"

	"github.com/requorum/requorum/internal/cluster"
	"github.com/requorum/requorum/internal/etcdtest"
)

// Scan narrows its requests in a range with many keys. It must still yield every key once.
func TestScanYieldsEveryKey(t *testing.T) {
	servers := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	admin := servers.Client(t)
	for _, prefix := range []string{"/a/", "/a\xff\xff", "\xff\xff"} {
		etcdtest.MustFill(t, admin, etcdtest.FillOptions{Prefix: prefix, Keys: 5000, ValueSize: 8})
	}
	for _, key := range []string{"\x00", "/", "/a", "/a0", "/b", "\xff", "\xff\xff\xff"} {
		etcdtest.Put(t, admin, key, "")
	}
	c, err := cluster.Dial(cluster.Options{Endpoints: servers.Endpoints()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	rows := etcdtest.Rows(t, admin)
	for _, r := range [][2]string{{"", ""}, {"/a/", "/a0"}, {rows[70].Key, rows[9000].Key}, {"\xff", ""}, {"x", "y"}} {
		var want, got []string
		for _, row := range rows {
			if row.Key >= r[0] && (r[1] == "" || row.Key < r[1]) {
				want = append(want, row.Key)
			}
		}
		_, found, err := c.Scan(t.Context(), r[0], r[1])
		if err != nil {
			t.Fatal(err)
		}
		for kv, err := range found {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, string(kv.Key))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: got %d keys, want %d", r, len(got), len(want))
		}
	}
}
