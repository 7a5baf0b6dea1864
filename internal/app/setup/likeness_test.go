package setup

import (
	"testing"

	"github.com/requorum/requorum/storage/catalog"
)

func TestCompareOrigins(t *testing.T) {
	const local, anywhere, own = "http://localhost:2379", "http://0.0.0.0:2379", "http://10.0.0.1:2379"
	backup := func(advertised, host, endpoint string) catalog.Manifest {
		return catalog.Manifest{ClusterID: "00000000000000c1", Host: host, Member: &catalog.Origin{Endpoint: endpoint},
			Members: []catalog.Member{{Name: "m1", ClientURLs: []string{advertised}}}}
	}

	for name, c := range map[string]struct {
		a, b catalog.Manifest
		want Likeness
	}{
		"other members":           {backup(own, "a", own), backup(local, "a", own), Unlike},
		"imports":                 {catalog.Manifest{}, catalog.Manifest{}, Unlike},
		"each its own localhost":  {backup(local, "a", local), backup(local, "b", local), Unlike},
		"two machines":            {backup(own, "a", own), backup(own, "b", own), Alike},
		"two members, locally":    {backup(own, "a", local), backup(own, "b", local), Alike},
		"two tunnels":             {backup(local, "a", local), backup(local, "a", "http://localhost:12379"), Alike},
		"two containers":          {backup(anywhere, "a", own), backup(anywhere, "a", "http://10.0.0.2:2379"), Alike},
		"one container":           {backup(anywhere, "a", own), backup(anywhere, "a", own), Same},
		"two names of localhost":  {backup(local, "a", local), backup(local, "a", "http://127.0.0.1:2379"), Same},
		"two ways to one address": {backup(own, "a", local), backup(own, "a", own), Same},
	} {
		if got := CompareOrigins(c.a, c.b); got != c.want || CompareOrigins(c.b, c.a) != got {
			t.Errorf("%s: likeness %d, want %d in both directions", name, got, c.want)
		}
	}
}
