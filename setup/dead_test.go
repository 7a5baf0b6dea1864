package setup

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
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
	ended, err := client.Grant(t.Context(), 600)
	if err != nil {
		t.Fatal(err)
	}
	const former = `{"conn_url":"postgres://127.0.0.1:3/db","api_url":"http://127.0.0.1:4/patroni","state":"running"}`
	etcdtest.Put(t, client, "/db/main/members/expired", former, clientv3.WithLease(ended.ID))
	etcdtest.Put(t, client, "/db/removed/members/a", former)
	_, errRevoke := client.Revoke(t.Context(), ended.ID)
	if _, err := client.Delete(t.Context(), "/db/removed/", clientv3.WithPrefix()); err != nil || errRevoke != nil {
		t.Fatal(err, errRevoke)
	}
	etcd.Members[0].Stop(t)

	var c FoundCluster
	files := []string{filepath.Join(t.TempDir(), "missing"), filepath.Join(etcd.Members[0].DataDir, "member/snap/db")}
	if err := c.readMembers(t.Context(), files, ""); err != nil || len(c.members) != 1 {
		t.Fatalf("members %+v: %v", c.members, err)
	}
	want := []foundScope{{namespace: "/db", name: "main", rest: []string{"http://127.0.0.1:2"}}}
	for source, files := range map[string][]string{"database": files, "raft log": files[:1]} {
		var c FoundCluster
		c.readAgents(t.Context(), files, filepath.Join(etcd.Members[0].DataDir, "member/wal"), nil)
		if !c.KnowsAgents() || !reflect.DeepEqual(c.scopes, want) {
			t.Errorf("the %s has the scopes %+v: %v", source, c.scopes, c.unread)
		}
	}
}

// If the data names nothing, an earlier repair does, but only one of the same server and data dir.
func TestEarlierRepairNamesMembersAndScopes(t *testing.T) {
	dir := t.TempDir()
	server := func(dataDir, peerURL string) local.Server {
		return local.Server{Flags: &hostapi.Flags{Name: "a", DataDir: dataDir, AdvertisePeer: []string{peerURL}}}
	}
	first := FoundCluster{scopes: []foundScope{{namespace: "/service", name: "main", rest: []string{"http://a:8008"}}}}
	for _, name := range []string{"a", "b"} {
		m := asFound(config.Member{Name: name, PeerURL: config.URL("http://" + name + ":2380"),
			ClientURL: config.URL("http://" + name + ":2379")})
		m.flags, m.service = &hostapi.Flags{DataDir: "/data"}, hostapi.Service{Systemd: "etcd"}
		first.members = append(first.members, m)
	}
	first.members[1].host = "ssh://root@b"
	spool := filepath.Join(dir, "spool")
	if _, err := first.WriteForRepair(config.Flags{Cluster: "dcs", SpoolDir: spool}, "a"); err != nil {
		t.Fatal(err)
	}

	missing := []string{filepath.Join(dir, "db")}
	c := FoundCluster{earlier: findEarlier(RepairDir(spool), server("/data", "http://a:2380"))}
	if err := c.readMembers(t.Context(), missing, dir); err != nil || len(c.members) != 2 || c.EarlierName() != "dcs" {
		t.Fatalf("members %+v of %q: %v", c.members, c.EarlierName(), err)
	}
	if c.readAgents(t.Context(), missing, dir, nil); c.KnowsAgents() || !reflect.DeepEqual(c.scopes, first.scopes) {
		t.Errorf("scopes %+v: %v", c.scopes, c.unread)
	}
	for _, other := range []local.Server{server("/other", "http://a:2380"), server("/data", "http://c:2380")} {
		c := FoundCluster{earlier: findEarlier(RepairDir(spool), other)}
		if err := c.readMembers(t.Context(), missing, dir); err == nil || !strings.Contains(err.Error(), "; ") {
			t.Errorf("%+v has the members %+v: %v", other.Flags, c.members, err)
		}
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

		var c FoundCluster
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

// The data of a cluster that never had a quorum lacks the client URLs.
func TestUnpublishedClientURLs(t *testing.T) {
	member := func(host string, published ...string) foundMember {
		return foundMember{host: "ssh://" + host,
			PeerURLs: []string{"https://" + host + ":2380"}, ClientURLs: published}
	}
	c := FoundCluster{members: []foundMember{member("seen"), member("unseen"), member("published", "http://other:1")}}
	c.members[0].runBy(local.Server{Service: hostapi.Service{Systemd: "etcd"},
		Flags: &hostapi.Flags{DataDir: "/data", AdvertiseClient: []string{"https://advertised:4001"}}})
	if (&FoundCluster{members: c.members[:1]}).complete() {
		t.Error("a member without a client URL counts as complete")
	}
	c.addUnpublishedURLs()
	c.assumeLayout()
	for i, want := range []string{"https://advertised:4001", "https://unseen:4001", "http://other:1"} {
		if got := first(c.members[i].ClientURLs); got != want {
			t.Errorf("%s has the client URL %q, want %q", c.members[i].host, got, want)
		}
	}
}

func TestMain(m *testing.M) {
	if RunAccessChild() {
		return
	}
	dbfile.RunChild()
	os.Exit(m.Run())
}
