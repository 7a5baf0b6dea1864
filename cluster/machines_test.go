package cluster

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
)

func TestDescribeAmbiguity(t *testing.T) {
	at := func(name, host string) hostapi.Placed {
		return hostapi.Placed{Name: name, PeerURL: "http://" + host + ":2380"}
	}
	members := []hostapi.Placed{at("m1", "a"), at("m2", "b"), at("m3", "b")}
	for _, c := range []struct{ gone, nodes, want string }{
		{"m1", "http://a:8008 http://b:8008", ""},
		{"m1", "http://c:8008 http://c:8009", ""},
		{"m1", "http://a:8008 http://a:8009", "the nodes http://a:8008 and http://a:8009 have its address"},
		{"m2", "http://b:8008", "the node http://b:8008 has its address, which is also that of m3"},
		{"m2 m3", "http://b:8008", ""},
	} {
		gone := strings.Fields(c.gone)
		if got := describeAmbiguity(members, gone, gone[0], strings.Fields(c.nodes)); got != c.want {
			t.Errorf("%s of %s: %q, want %q", c.gone, c.nodes, got, c.want)
		}
	}
}
