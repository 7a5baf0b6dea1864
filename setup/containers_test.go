package setup

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/restore/hostapi"
)

// The URLs that init writes lead to the container after each start, and to no other etcd on the machine.
func TestURLsOfContainer(t *testing.T) {
	fixed := []docker.Port{{Inside: "2379", IP: "127.0.0.1", Outside: "12379", IsFixed: true}}
	chosen := []docker.Port{{Inside: "2379", IP: "127.0.0.1", Outside: "32768"}}
	both := append([]docker.Port{{Inside: "2380", IP: "127.0.0.1", Outside: "2380", IsFixed: true}}, fixed...)
	for _, c := range []struct {
		client, peer        string
		ports               []docker.Port
		clientURL, endpoint string
	}{
		{"http://0.0.0.0:2379", "", fixed, "http://127.0.0.1:12379", "http://127.0.0.1:12379"},
		{"http://127.0.0.1:2379", "", nil, "http://c1:2379", "http://c1.docker:2379"},
		{"http://172.18.0.2:2379", "", chosen, "http://c1:2379", "http://c1.docker:2379"},
		{"https://localhost:2379", "", fixed, "https://localhost:2379", "https://127.0.0.1:12379"},
		{"http://0.0.0.0:2379", "http://192.0.2.1:2380", both, "http://192.0.2.1:12379", "http://127.0.0.1:12379"},
	} {
		got := Container{Network: docker.Network{Container: "c1", IPs: []string{"172.18.0.2"}, Ports: c.ports}}
		got.chooseURLs(t.Context(), &hostapi.Flags{AdvertiseClient: []string{c.client}, AdvertisePeer: []string{c.peer}})
		if got.ClientURL != c.clientURL || got.Endpoint != c.endpoint || got.HasMachineAddress != (c.peer != "") {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

// The service has no login, so init does not start it for an address that only Docker on another machine knows.
func TestServiceNeedsPublishedPortElsewhere(t *testing.T) {
	const unpublished = "http://etcd..:2379" // no name server is asked for a name with an empty label
	for _, c := range []struct {
		member    config.Member
		isRefused bool
	}{
		{config.Member{Host: "ssh://root@192.0.2.1", ClientURL: "http://192.0.2.1:2379"}, false},
		{config.Member{Host: "ssh://root@192.0.2.1", ClientURL: unpublished}, true},
		{config.Member{Host: hostapi.HostLocal, ClientURL: unpublished}, false},
	} {
		c.member.Service.Docker = "etcd"
		err := refuseDockerAddress(t.Context(), &config.Cluster{Members: []config.Member{c.member},
			Endpoints: []config.URL{c.member.ClientURL}})
		if isRefused := err != nil && strings.Contains(err.Error(), "publish that port"); isRefused != c.isRefused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
