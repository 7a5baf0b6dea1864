package config

import (
	"fmt"
	"os"
	"testing"
)

func TestControlPlaneMachines(t *testing.T) {
	name, _ := os.Hostname()
	member := func(n int, more string) string {
		return fmt.Sprintf("{name: etcd%d, host: ssh://admin@node%[1]d, peer_url: http://node%[1]d:2380, client_url: "+
			"http://node%[1]d:2379, data_dir: /var/lib/etcd, service: {systemd: etcd}%s}", n, more)
	}
	for list, want := range map[string]string{
		"[ssh://root@node1, ssh://node2, ssh://admin@192.0.2.9]": "etcd1 local, etcd2 ssh://admin@node2, " +
			"192.0.2.9 ssh://admin@192.0.2.9, remote false",
		"[ssh://node2:2222, ssh://127.0.0.1]": "node2:2222 ssh://node2:2222, 127.0.0.1 ssh://127.0.0.1, remote true",
	} {
		cfg, err := parseChecked("", fmt.Appendf(nil, "clusters:\n  dcs:\n    stores: [s]\n    control_plane: %s\n"+
			"    members:\n      - %s\n      - %s\nstores: {s: {file: {path: /s}}}\n", list,
			member(1, fmt.Sprintf(", local_on: %q", name)), member(2, "")), os.LookupEnv)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, m := range cfg.Clusters["dcs"].FileMachines() {
			got += fmt.Sprintf("%s %s, ", m.Name, m.Host)
		}
		if got += fmt.Sprint("remote ", cfg.Clusters["dcs"].HasRemoteFiles()); got != want {
			t.Errorf("%s: got %s, want %s", list, got, want)
		}
	}
}
