package config

import (
	"fmt"
	"os"
	"testing"
)

func TestValuesInQuotes(t *testing.T) {
	c, err := parseChecked("requorum.yaml", []byte(`
clusters: {dcs: {endpoints: ["http://127.0.0.1:2379"], stores: [main], retention: {hourly: "48"}}}
stores: {main: {s3: {bucket: b, path_style: "true"}}}`), os.LookupEnv)
	if err != nil || c.Clusters["dcs"].Retention.Hourly != 48 || !c.Stores["main"].S3.PathStyle {
		t.Errorf("a number and a truth value in quotes are not taken: %v", err)
	}
}

// A restore must never take this machine for another one.
func TestLocalOn(t *testing.T) {
	here, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		host, machine string
		local         bool
	}{
		{"127.0.0.1", here, true}, {"db1.example", here, true},
		{"127.0.0.1", "other-" + here, false}, {"203.0.113.77", here, false},
	} {
		cfg, err := parseChecked("requorum.yaml", fmt.Appendf(nil, `
clusters: {dcs: {stores: [main], members: [{name: a, host: "ssh://root@%s", local_on: %q, data_dir: /var/lib/etcd,
  peer_url: "http://%[1]s:2380", client_url: "http://%[1]s:2379", service: {systemd: etcd}}]}}
stores: {main: {file: {path: /backups}}}`, c.host, c.machine), os.LookupEnv)
		if err != nil || cfg.Clusters["dcs"].Members[0].Host.Local() != c.local {
			t.Errorf("%+v: wrong host, or %v", c, err)
		}
	}
}
