package local

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore/hostapi"
)

// A configuration that was copied to another machine must not take that machine for the member without a host.
func TestMemberOfAnotherMachine(t *testing.T) {
	const here, there, further = "http://127.0.0.1:2380", "http://203.0.113.1:2380", "http://203.0.113.2:2380"
	const ssh = "ssh://root@203.0.113.2"
	for _, c := range []struct {
		name, own, other, otherHost string
		hasData                     bool
		refusal                     string
	}{
		{"its own machine", here, further, ssh, false, ""},
		{"another member's machine", there, here, ssh, true, "this is the machine of b"},
		{"no member has a host", there, here, "", true, `"host: ssh://root@203.0.113.1"`},
		{"IPv6", "http://[2001:db8::1]:2380", here, ssh, true, "ssh://root@[2001:db8::1]"},
		{"a laptop", there, further, ssh, false, "create its data dir"},
		{"a translated address", there, further, ssh, true, ""},
		{"containers", there, further, hostapi.HostLocal, false, ""},
	} {
		m := hostapi.Member{Name: "a", PeerURL: c.own, ClientURL: c.own, DataDir: t.TempDir(),
			Service: hostapi.Service{Start: "true", Stop: "true", Status: "false"}}
		if !c.hasData {
			m.DataDir = filepath.Join(m.DataDir, "lost")
		}
		host := Among([]hostapi.Member{m, {Name: "b", Host: c.otherHost, PeerURL: c.other}})
		_, err := host.Inspect(t.Context(), hostapi.InspectRequest{Member: m})
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// An address that this machine lacks may be translated to it, but not if the data dir shows other addresses.
func TestDataOfAnotherMember(t *testing.T) {
	c := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	c.Stop(t)
	for _, peer := range []string{"http://203.0.113.1:2380", c.Members[0].PeerURL} {
		m := hostapi.Member{Name: "a", PeerURL: peer, ClientURL: "http://203.0.113.1:2379", DataDir: c.Members[0].DataDir,
			Service: hostapi.Service{Start: "true", Stop: "true", Status: "false"}}
		_, err := Among([]hostapi.Member{m}).Inspect(t.Context(), hostapi.InspectRequest{Member: m})
		if err == nil || !strings.Contains(err.Error(), "is that of "+c.Members[0].Name) {
			t.Errorf("with the peer URL %s: %v", peer, err)
		}
	}
}
