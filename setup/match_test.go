package setup

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
)

func TestServerIsMatchedToItsMember(t *testing.T) {
	const (
		peer, oldPeer       = "http://10.0.0.1:2380", "http://10.0.0.9:2380"
		client, otherClient = "http://10.0.0.1:2379", "http://10.0.0.2:2379"
		anyClient           = "http://127.0.0.1:2379"
	)
	type urls struct{ name, peer, client string }

	for name, c := range map[string]struct {
		member, server urls
		want, isWrong  bool
	}{
		"all agree":                  {urls{"m1", peer, client}, urls{"m1", peer, client}, true, false},
		"a new name in its file":     {urls{"m1", peer, client}, urls{"new", peer, client}, true, false},
		"restored by etcdutl":        {urls{"m1", defaultPeerURL, client}, urls{"m1", peer, client}, true, true},
		"the same, only on loopback": {urls{"m1", defaultPeerURL, anyClient}, urls{"m1", peer, anyClient}, true, true},
		"a machine that has moved":   {urls{"m1", oldPeer, client}, urls{"m1", peer, client}, true, true},
		"another name":               {urls{"m1", defaultPeerURL, client}, urls{"m2", peer, client}, false, false},
		"another client URL":         {urls{"m1", defaultPeerURL, client}, urls{"m1", peer, otherClient}, false, false},
		"a namesake on loopback":     {urls{"m1", oldPeer, anyClient}, urls{"m1", peer, anyClient}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := foundMember{Name: c.member.name, PeerURLs: []string{c.member.peer},
				ClientURLs: []string{c.member.client}}
			s := local.Server{Flags: &hostapi.Flags{Name: c.server.name, AdvertisePeer: []string{c.server.peer},
				AdvertiseClient: []string{c.server.client}}}

			if got := (hostServers{servers: []local.Server{s}}).assign(&m); got != c.want {
				t.Errorf("the server is taken for the member: %t", got)
			}
			if wrong := m.describeWrongPeerURL(); strings.Contains(wrong, "--peer-urls="+peer) != c.isWrong {
				t.Errorf("the warning is %q", wrong)
			}
		})
	}
}

func TestDefaultPeerURLNamesNoHost(t *testing.T) {
	m := foundMember{PeerURLs: []string{defaultPeerURL},
		ClientURLs: []string{"http://0.0.0.0:2379", "http://db1:2379"}}
	if got := cluster.SSHHost("root", m.machineURLs()); got != "ssh://root@db1" {
		t.Errorf("the host is %s", got)
	}
}
