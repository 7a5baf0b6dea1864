package restore

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
)

// Members that come from no configuration file are checked like those that do.
func TestMembersOfOptions(t *testing.T) {
	good := func(name, port string) hostapi.Member {
		return hostapi.Member{Name: name, Host: hostapi.HostLocal, PeerURL: "http://127.0.0.1:2380" + port,
			ClientURL: "http://127.0.0.1:2379" + port,
			DataDir:   "/var/lib/" + name, Service: hostapi.Service{Systemd: "etcd@" + name}}
	}
	for name, c := range map[string]struct {
		change func(m *hostapi.Member)
		want   string // "" for no error
	}{
		"nothing is wrong":  {func(*hostapi.Member) {}, ""},
		"no name":           {func(m *hostapi.Member) { m.Name = "" }, "members[1].name: it is empty"},
		"the name is taken": {func(m *hostapi.Member) { m.Name = "a" }, "is taken by members[0].name"},
		"no port":           {func(m *hostapi.Member) { m.PeerURL = "http://host" }, "members[1].peer_url"},
		"a relative path":   {func(m *hostapi.Member) { m.DataDir = "etcd" }, "members[1].data_dir"},
		"one dir for two":   {func(m *hostapi.Member) { m.DataDir = "/var/lib/a/" }, "on the same host are the same"},
		"on another host":   {func(m *hostapi.Member) { m.DataDir, m.Host = "/var/lib/a", "ssh://b" }, ""},
		"no service": {func(m *hostapi.Member) { m.Service = hostapi.Service{} }, "members[1].service: no way to start and " +
			"stop etcd"},
		"no stop command": {func(m *hostapi.Member) { m.Service = hostapi.Service{Start: "a", Status: "b"} },
			"members[1].service.stop: the key is missing"},
		"only inhibit and allow": {func(m *hostapi.Member) { m.Service = hostapi.Service{Inhibit: "a", Allow: "b"} },
			"no way to start and stop etcd"},
	} {
		t.Run(name, func(t *testing.T) {
			second := good("b", "1")
			c.change(&second)
			members := []hostapi.Placed{{Member: good("a", "0"), On: noHost{}}, {Member: second, On: noHost{}}}
			err := Options{Members: members}.checkMembers()
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}

// noHost is a host that nothing is asked of.
type noHost struct{ hostapi.Host }
