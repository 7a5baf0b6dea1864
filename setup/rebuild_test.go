package setup

import (
	"os"
	"strings"
	"testing"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcdtest/schematest"
	"github.com/requorum/requorum/storage/catalog"
)

const lostMachines = `clusters:
  dcs:
    endpoints: ["https://192.0.2.1:2379"]
    stores: [main]
    members:
      - {name: a, host: "ssh://ann@192.0.2.1", local_on: old, peer_url: "https://192.0.2.1:2380",
        client_url: "https://192.0.2.1:2379", data_dir: /data, service: {systemd: etcd}}
      - {name: b, host: "ssh://ann@db2:2222", peer_url: "https://db2:2380",
        client_url: "https://db2:2379", data_dir: /data, service: {systemd: etcd}}
    agents:
      - patroni: {scope: main, rest: ["http://192.0.2.1:8008", "http://192.0.2.9:8008"]}
stores: {main: {file: {path: /backups}}}
`

func TestPlaceSuccessors(t *testing.T) {
	here := Machine{Name: "new", HasAddress: func(address string) bool { return address == "198.51.100.1" }}
	for _, c := range []struct{ values, want, gone string }{
		{"a=198.51.100.1", "ssh://ann@198.51.100.1 local_on: new https://198.51.100.1:2380 198.51.100.1:8008", "192.0.2.1"},
		{"a=n1@198.51.100.7", "name: n1 ssh://ann@198.51.100.7", "local_on"},
		{"b=[2001:db8::2]", "ssh://ann@[2001:db8::2]:2222 https://[2001:db8::2]:2379", "db2"},
		{"192.0.2.9=pg9", "http://pg9:8008", "192.0.2.9"},
		{"a=b@db2 b=a@192.0.2.1", "http://db2:8008 https://192.0.2.1:2380", "192.0.2.1:8008"},
	} {
		cfg, err := config.ParseTolerant("requorum.yaml", []byte(lostMachines), os.LookupEnv)
		if err != nil {
			t.Fatal(err)
		}
		var successors []Successor
		for value := range strings.FieldsSeq(c.values) {
			s, err := ParseSuccessor(value)
			if err != nil {
				t.Fatal(err)
			}
			successors = append(successors, s)
		}

		text, err := PlaceSuccessors([]byte(lostMachines), cfg.Clusters["dcs"], successors, here)
		if err == nil {
			schematest.MustPass(text)
			_, err = config.ParseTolerant("requorum.yaml", text, os.LookupEnv)
		}
		if err != nil || strings.Contains(string(text), c.gone) {
			t.Errorf("%s: %v, or %s is left:\n%s", c.values, err, c.gone, text)
		}
		for word := range strings.FieldsSeq(c.want) {
			if !strings.Contains(string(text), word) {
				t.Errorf("%s: %s is missing:\n%s", c.values, word, text)
			}
		}
	}
}

func TestParseSuccessorRejectsMistakes(t *testing.T) {
	for _, value := range []string{"", "a", "a=", "=h", "a=@h", "a=n@", "a=h:2379", "a=https://h", "a=-oProxy", "a=h i"} {
		if s, err := ParseSuccessor(value); err == nil {
			t.Errorf("%q is read as %+v", value, s)
		}
	}
}

func TestFindSuccessor(t *testing.T) {
	m := config.Member{Name: "a", PeerURL: "https://192.0.2.1:2380"}
	for _, c := range []struct {
		name, peerURL string
		want          Successor
	}{
		{"", "", Successor{Old: "a"}},
		{"a", "https://db1:2380", Successor{Old: "a"}},
		{"a", "http://127.0.0.1:2380", Successor{Old: "a"}},
		{"n", "https://192.0.2.1:2380", Successor{Old: "a", Name: "n"}},
		{"a", "https://192.0.2.7:2380", Successor{Old: "a", Address: "192.0.2.7"}},
	} {
		got, differs := FindSuccessor(m, c.name, strings.Fields(c.peerURL))
		if got != c.want || differs != (c.want != Successor{Old: "a"}) {
			t.Errorf("%q at %q: got %+v, %v", c.name, c.peerURL, got, differs)
		}
	}
}

func TestNoteKnowsTheChart(t *testing.T) {
	for file, want := range map[string][2]bool{
		"/run/requorum/signing/requorum-signing.key": {true, true},
		"/run/requorum/etcd/ca.crt":                  {true, false},
		"/etc/requorum/requorum-signing.key":         {false, false},
	} {
		note := newRebuildNote(catalog.Manifest{Config: []byte(`{"key": "` + file + `"}`)}, RecoveredKeys{})
		if got := [2]bool{note.IsFromPod, note.ChartSigns}; got != want {
			t.Errorf("with %s: got %v", file, got)
		}
	}
}

func TestCommandsOfSuccessors(t *testing.T) {
	moved := map[string]string{"10.0.0.1": "10.0.0.7", "db1": "2001:db8::1", "2001:db8::2": "db9", "127.0.0.1": "db9"}
	renamed := map[string]string{"a": "b", "b": "a", "db1": "n1", "c": "c;d"}
	for command, want := range map[string]string{
		"etcd --name a --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.11:2380 &": "etcd --name b " +
			"--initial-cluster b=http://10.0.0.7:2380,a=http://10.0.0.11:2380 &",
		"etcd --name='db1' --initial-cluster=db1=https://db1:2380 --cert-file /db1/db1.crt": "etcd --name='n1' " +
			"--initial-cluster=n1=https://[2001:db8::1]:2380 --cert-file /db1/db1.crt",
		"ETCD_NAME=a run -p 10.0.0.1:2379 http://[2001:db8::2]:1": "ETCD_NAME=b run -p 10.0.0.7:2379 http://db9:1",
		"etcd --name ab http://127.0.0.1:2379 http://db1.other:1": "etcd --name ab http://127.0.0.1:2379 http://db1.other:1",
		"etcd --name c ${FLAGS}":                                  "etcd --name c ${FLAGS}",
	} {
		if got := renameInCommand(moveInCommand(command, moved), renamed); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
