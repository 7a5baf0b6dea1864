package identity

import (
	"slices"
	"strings"
	"testing"
)

// made returns a cluster of members with these peer URLs, which are named as every cluster names its members.
func made(where, id string, peerURLs ...string) Cluster {
	c := Cluster{Where: where, ID: id}
	for i, u := range peerURLs {
		c.Members = append(c.Members, Member{ID: id + u, Name: "etcd" + string(rune('1'+i)), PeerURLs: []string{u}})
	}
	return c
}

// written returns members as a configuration has them.
func written(name string, peerURLs ...string) (members []Member) {
	for _, m := range made("", "", peerURLs...).Members {
		members = append(members, Member{Name: strings.Replace(m.Name, "etcd", name, 1), PeerURLs: m.PeerURLs})
	}
	return members
}

func TestCompare(t *testing.T) {
	resolve := Resolver(func(host string) []string {
		return map[string][]string{"p1.example": {"10.0.0.1"}, "10.0.0.1": {"10.0.0.1"}}[host]
	})
	production := []string{"http://10.0.0.1:2380", "http://10.0.0.2:2380"}
	staging := []string{"http://10.1.0.1:2380", "http://10.1.0.2:2380"}
	p, s := made("at the endpoints", "aaaa", production...), made("at the endpoints", "bbbb", staging...)
	at := func(where string, c Cluster) Cluster { c.Where = where; return c }
	disk, backup := at("on the disk of etcd1", p), at("in backup b1", p)
	stored := func(clusters ...Cluster) func() []Cluster { return func() []Cluster { return clusters } }
	for _, tc := range []struct {
		name string
		e    Evidence
		want []Kind
	}{
		{"one cluster", Evidence{
			Endpoints: p, Members: []Cluster{disk}, Configured: written("etcd", production...),
			Backups: stored(backup), Source: backup,
		}, nil},
		{"nothing answers", Evidence{Configured: written("etcd", production...), Backups: stored(backup)}, nil},
		{"no backup yet", Evidence{Endpoints: p, Configured: written("etcd", production...)}, nil},
		{"without members", Evidence{Endpoints: p, Backups: stored(backup)}, nil},
		{"rebuilt by hand", Evidence{
			Endpoints: made("at the endpoints", "cccc", production...), Configured: written("etcd", production...),
			Backups: stored(backup),
		}, nil},
		{"one member replaced", Evidence{
			Endpoints: made("at the endpoints", "aaaa", production[0], "http://10.0.0.9:2380"),
			Backups:   stored(backup),
		}, nil},
		{"a copied configuration", Evidence{
			Endpoints: s, Configured: written("etcd", staging...), Backups: stored(backup),
		}, []Kind{Moved}},

		{"members of another cluster, which answer", Evidence{
			Endpoints: s, Members: []Cluster{at("at member etcd1", p)}, Configured: written("etcd", production...),
			Backups: stored(backup),
		}, []Kind{MixedUp}},
		{"members of another cluster, by their disks", Evidence{
			Endpoints: s, Members: []Cluster{disk}, Configured: written("etcd", production...),
		}, []Kind{MixedUp}},
		{"members of another cluster, by the newest backup", Evidence{
			Endpoints: s, Configured: written("etcd", production...), Backups: stored(backup),
		}, []Kind{MixedUp}},

		{"members by DNS name", Evidence{Endpoints: p, Configured: written("other", "http://p1.example:2380")}, nil},
		{"ports and hosts written differently", Evidence{
			Endpoints:  made("", "aaaa", "https://P1.example:443"),
			Configured: written("other", "https://p1.EXAMPLE"),
		}, nil},
		{"members behind a translated address", Evidence{
			Endpoints: p, Configured: written("other", "http://192.0.2.1:2380"), Backups: stored(backup),
		}, nil},
		{"members with other names and addresses that answer as the same cluster", Evidence{
			Endpoints: p, Members: []Cluster{at("at member m1", p)},
			Configured: written("m", "http://192.0.2.1:2380"),
		}, nil},
		{"an old disk among the members", Evidence{
			Endpoints: p, Members: []Cluster{at("on the disk of etcd2", s)},
			Configured: written("etcd", production...), Backups: stored(backup),
		}, nil},

		{"another cluster's file over intact disks", Evidence{
			Members: []Cluster{disk}, Configured: written("etcd", production...), Source: at("in file x", s),
		}, []Kind{Foreign}},
		{"another cluster's file over lost disks", Evidence{
			Configured: written("etcd", production...), Backups: stored(backup), Source: at("in file x", s),
		}, []Kind{Foreign}},
		{"another cluster's backup, taken since", Evidence{
			Configured: written("etcd", production...), Backups: stored(s, backup),
			Source: at("in backup s", made("", "dddd", "http://10.1.0.1:2390")),
		}, []Kind{Foreign}},
		{"a file of before a rebuild", Evidence{
			Members: []Cluster{disk}, Source: made("in file x", "cccc", production...),
		}, nil},
		{"a file of before a move", Evidence{
			Members: []Cluster{at("on the disk of n1", s)}, Configured: written("n", staging...),
			Backups: stored(at("in backup b2", s), backup), Source: at("in file x", p),
		}, nil},
		{"a file on new machines", Evidence{
			Configured: written("etcd", staging...), Backups: stored(backup), Source: at("in file x", p),
		}, nil},
		{"an unconfirmed backup, with nothing else known", Evidence{
			Configured: written("etcd", production...), Source: at("in backup s", s), Doubted: true,
		}, []Kind{Foreign}},
		{"an unconfirmed backup of the configured members", Evidence{
			Configured: written("n", staging...), Backups: stored(backup), Source: at("in backup s", s), Doubted: true,
		}, nil},
		{"a file that lists no members", Evidence{
			Members: []Cluster{disk}, Source: Cluster{Where: "in file x"},
		}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.e.Resolve = resolve
			var got []Kind
			for _, f := range Compare(tc.e) {
				got = append(got, f.Kind)
				if !strings.Contains(f.What, "10.0.0.1") || !strings.Contains(f.What, "10.1.0.1") {
					t.Errorf("it does not name both clusters: %s", f.What)
				}
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("found %q, want %q", got, tc.want)
			}
		})
	}
}
