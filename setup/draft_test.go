package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest/schematest"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
)

// Members on other machines are a comment until a person has completed them, and backups ask all members nevertheless.
func TestDraftOfOtherMachines(t *testing.T) {
	member := func(name, ip string) etcd.Member {
		return etcd.Member{Name: name, PeerURLs: []string{"https://" + ip + ":2380"},
			ClientURLs: []string{"https://" + ip + ":2379"}}
	}
	d := Draft{Cluster: "dcs", Host: "a", found: &FoundCluster{members: []foundMember{
		{Member: member("etcd1", "10.0.0.1"), flags: &hostapi.Flags{DataDir: "/var/lib/etcd"},
			service: hostapi.Service{Systemd: "etcd"}},
		{Member: member("etcd2", "10.0.0.2")},
	}, scopes: []foundScope{{name: "main", rest: []string{"http://10.0.1.1:8008"}}}}}
	d.Endpoints = []string{"https://10.0.0.1:2379"}
	d.Stores = []string{"s3://backups/etcd?region=eu-central-1&path_style=true"}
	load := func(text string) *config.Cluster {
		t.Helper()
		file := filepath.Join(t.TempDir(), "requorum.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Load(file, os.LookupEnv)
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		schematest.MustPass([]byte(text))
		return cfg.Clusters["dcs"]
	}
	text := d.Text()
	if c := load(text); len(c.Members) != 0 || len(c.Endpoints) != 2 || len(c.Agents) != 1 {
		t.Errorf("%d members, endpoints %v, %d agents in\n%s", len(c.Members), c.Endpoints, len(c.Agents), text)
	}
	text = strings.ReplaceAll(text, "data_dir: ?", "data_dir: /var/lib/etcd")
	text = strings.ReplaceAll(strings.ReplaceAll(text, "systemd: ?", "systemd: etcd"), "\n    # ", "\n    ")
	text = strings.Replace(text, "\n    A restore needs", "\n    # A restore needs", 1)
	if c := load(text); len(c.Members) != 2 || string(c.Members[1].Host) != "ssh://root@10.0.0.2" {
		t.Errorf("completed, the members are %+v in\n%s", c.Members, text)
	}
}

// A Citus group that init misses is not waited for by a restore.
func TestDraftOfCitus(t *testing.T) {
	var keys etcd.KeyList
	for _, key := range []string{"citus/0/members/a", "citus/1/members/b", "citus/1/members/renamed", "main/members/c"} {
		keys = append(keys, &mvccpb.KeyValue{Key: []byte("/service/" + key), Lease: 1,
			Value: []byte(`{"api_url": "http://u:secret@10.0.0.1:8008/patroni", "conn_url": "postgres://10.0.0.1/db"}`)})
	}
	scopes, err := findScopes(t.Context(), keys)
	if err != nil {
		t.Fatal(err)
	}
	d := Draft{Cluster: "dcs", found: &FoundCluster{members: []foundMember{{}}, scopes: scopes}}
	d.Endpoints, d.Stores = []string{"http://10.0.0.1:2379"}, []string{"file:///backups"}
	text := d.Text()
	for _, want := range []string{"scope: '0', namespace: /service/citus", "scope: '1', namespace: /service/citus",
		"scope: main"} {
		if want = "{" + want + ", rest: [http://10.0.0.1:8008]}"; !strings.Contains(text, want) {
			t.Errorf("%s is not in\n%s", want, text)
		}
	}
	if !strings.Contains(d.found.String(), "scope citus/1 with 1 node") {
		t.Errorf("init reports: %s", d.found)
	}
	file := filepath.Join(t.TempDir(), "requorum.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if cfg, err := config.Load(file, os.LookupEnv); err != nil || len(cfg.Clusters["dcs"].Agents) != 3 {
		t.Errorf("no three agents, %v, in\n%s", err, text)
	}
	schematest.MustPass([]byte(text))
}

// The service runs drills without an edit, unless it cannot read the backups.
func TestDraftSchedulesDrill(t *testing.T) {
	recipients := []string{"age1example"}
	for _, c := range []struct {
		flags config.Flags
		want  bool
	}{
		{config.Flags{}, true},
		{config.Flags{Recipients: recipients, IdentityFile: "requorum.key"}, true},
		{config.Flags{Recipients: recipients}, false},
	} {
		text := Draft{Flags: c.flags, found: &FoundCluster{members: []foundMember{{}}}}.Text()
		if strings.Contains(text, "\n      drill: ") != c.want {
			t.Errorf("want a drill: %t, in\n%s", c.want, text)
		}
	}
}

// The URL would lead every machine to its own member.
func TestDraftOfUnspecifiedClientURL(t *testing.T) {
	const anywhere = "http://0.0.0.0:2379"
	member := func(name, peerURL string, flags *hostapi.Flags) foundMember {
		return foundMember{Member: etcd.Member{Name: name, PeerURLs: []string{peerURL}, ClientURLs: []string{anywhere}},
			flags: flags, service: hostapi.Service{Systemd: "etcd"}}
	}
	seen := &hostapi.Flags{DataDir: "/var/lib/etcd"}
	for want, members := range map[string][]foundMember{
		"client_url: http://127.0.0.1:2379": {member("only", "http://0.0.0.0:2380", seen)},
		"client_url: http://db2:2379":       {member("m1", "http://db1:2380", seen), member("m2", "http://db2:2380", seen)},
		"endpoints: [http://db1:2379, http://db2:2379]": {member("m1", "http://db1:2380", seen),
			member("m2", "http://db2:2380", nil)},
	} {
		d := Draft{Cluster: "dcs", found: &FoundCluster{members: members}}
		d.Endpoints, d.Stores = []string{anywhere}, []string{"file:///backups"}
		if text := strings.ReplaceAll(d.Text(), `"`, ""); !strings.Contains(text, want) || strings.Contains(text, anywhere) {
			t.Errorf("want %s in\n%s", want, text)
		}
	}

	configured := member("only", defaultPeerURL, nil)
	configured.ClientURLs = []string{configured.clientURL()}
	if !configured.isRunBy(local.Server{Flags: &hostapi.Flags{Name: "only", AdvertiseClient: []string{anywhere}}}) {
		t.Error("a member from an earlier configuration is not recognized as its server")
	}
}

func TestDraftKeepsTheServerNameOfAStore(t *testing.T) {
	text := Draft{}.storeText("s3://backups?endpoint=https://10.0.0.9&server_name=minio.example")
	if !strings.Contains(text, "server_name: minio.example") {
		t.Errorf("the store is %s", text)
	}
}
