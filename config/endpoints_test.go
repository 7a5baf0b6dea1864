package config

import (
	"slices"
	"strings"
	"testing"
)

// Endpoints can be copied from the settings of etcdctl and Patroni.
func TestEndpointsWithoutScheme(t *testing.T) {
	lookup := env(map[string]string{"ETCD": "10.0.0.1:2379"})
	for written, want := range map[string]string{
		"127.0.0.1:2379":                     "http://127.0.0.1:2379",
		"127.0.0.1:2379, 127.0.0.1:22379":    "http://127.0.0.1:2379 http://127.0.0.1:22379",
		"['db1:2379,db2:2379', 'db3:2379']":  "http://db1:2379 http://db2:2379 http://db3:2379",
		"[\"127.0.0.1:2379\"]":               "http://127.0.0.1:2379",
		"[localhost:2379, http://db1:2379]":  "http://localhost:2379 http://db1:2379",
		"[localhost:2379]\n    tls: {}":      "https://localhost:2379",
		"['[::1]:2379', \"${ETCD}\"]":        "http://[::1]:2379 http://10.0.0.1:2379",
		"https://db1:2379,https://db2:2379,": "",
		"[db1]":                              "",
	} {
		text := strings.Replace(typed, "[http://127.0.0.1:2379]", written, 1)
		c, err := parseChecked("requorum.yaml", []byte(text), lookup)
		if (err != nil) != (want == "") {
			t.Errorf("%s: %v", written, err)
			continue
		}
		if err == nil && !slices.Equal(texts(c.Clusters["dcs"].Endpoints), strings.Fields(want)) {
			t.Errorf("%s: %v, want %s", written, c.Clusters["dcs"].Endpoints, want)
		}
	}
}

func texts(urls []URL) (all []string) {
	for _, u := range urls {
		all = append(all, string(u))
	}
	return all
}
