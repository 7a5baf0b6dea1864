package machine

import (
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/docker"
)

func TestCommandOfContainer(t *testing.T) {
	for _, c := range []struct {
		words              []string
		args               string
		isServer, complete bool
	}{
		{[]string{"/usr/local/bin/etcd", "--name", "a"}, "--name a", true, true},
		{[]string{"/entrypoint.sh", "etcd", "--name", "a"}, "--name a", true, false},
		{[]string{"sh", "-c", "chown etcd /d; exec etcd \\\n --name a 2>&1"}, "--name a", true, false},
		{[]string{"etcd", "gateway", "start"}, "gateway start", false, true},
		{[]string{"etcdctl", "--endpoints", "etcd:2379"}, "", false, false},
		{[]string{"ping", "etcd"}, "", false, false},
	} {
		container := docker.Container{Path: c.words[0], Args: c.words[1:]}
		args, _, complete := commandOfContainer(container)
		if !slices.Equal(args, strings.Fields(c.args)) || complete != c.complete || mayStartEtcd(container) != c.isServer {
			t.Errorf("%q: arguments %q, complete %v, a server %v", c.words, args, complete, mayStartEtcd(container))
		}
	}
}
