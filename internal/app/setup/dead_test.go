package setup

import (
	"os"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/etcdtest"
)

// The data of a dead member names the members, and the scopes that a repair must hold.
func TestDeadDataNamesMembersAndScopes(t *testing.T) {
	etcd := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	client := etcd.Client(t)
	lease, err := client.Grant(t.Context(), 600)
	if err != nil {
		t.Fatal(err)
	}
	etcdtest.Put(t, client, "/db/main/initialize", "7000000000000000000")
	etcdtest.Put(t, client, "/db/main/config", `{"ttl":30,"loop_wait":10}`)
	etcdtest.Put(t, client, "/db/main/members/a", `{"conn_url":"postgres://127.0.0.1:1/postgres",`+
		`"api_url":"http://127.0.0.1:2/patroni","state":"running","role":"master"}`, clientv3.WithLease(lease.ID))
	etcd.Members[0].Stop(t)

	var c Cluster
	files := []string{filepath.Join(t.TempDir(), "missing"), filepath.Join(etcd.Members[0].DataDir, "member/snap/db")}
	if err := c.readMembers(t.Context(), files, ""); err != nil || len(c.members) != 1 {
		t.Fatalf("members %+v: %v", c.members, err)
	}
	if c.readAgents(t.Context(), files, nil); !c.KnowsAgents() || len(c.scopes) != 1 || c.scopes[0].namespace != "/db" {
		t.Errorf("scopes %+v: %v", c.scopes, c.unread)
	}
}

// Without any database, the raft log names the present voters. Each version announces their client URLs in its way.
func TestRaftLogNamesMembers(t *testing.T) {
	const removed = "http://127.0.0.1:1"
	for _, version := range etcdtest.Versions() {
		etcd := etcdtest.StartCluster(t, etcdtest.Options{Members: 1, Version: version})
		m, client := etcd.Members[0], etcd.Client(t)
		for _, url := range []string{removed, "http://127.0.0.1:2"} {
			added, err := client.MemberAddAsLearner(t.Context(), []string{url})
			if err == nil && url == removed {
				_, err = client.MemberRemove(t.Context(), added.Member.ID)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		m.Stop(t)

		var c Cluster
		missing := []string{filepath.Join(t.TempDir(), "db")}
		err := c.readMembers(t.Context(), missing, filepath.Join(m.DataDir, "member/wal"))
		if err != nil || len(c.members) != 1 {
			t.Fatalf("%s: members %+v: %v", version, c.members, err)
		}
		got := c.members[0]
		if got.Name != m.Name || first(got.PeerURLs) != m.PeerURL || first(got.ClientURLs) != m.ClientURL {
			t.Errorf("%s: the member is %+v", version, got)
		}
	}
}

func TestMain(m *testing.M) {
	dbfile.RunChild()
	os.Exit(m.Run())
}
