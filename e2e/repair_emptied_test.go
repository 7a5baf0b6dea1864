package e2e

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// Without a configuration, only the keys of Kubernetes can show that etcd has started empty.
func TestRepairOfEmptiedKubernetes(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	inPrivate(t, `mkdir lib; mount --bind lib /var/lib; up one 2379
ctl=`+etcdtest.Binary(t, "etcdctl", etcdtest.Latest)+`
requorum repair
$ctl put /registry/masterleases/127.0.0.1 {}; requorum repair || echo "registered: $?"
$ctl put /registry/namespaces/kube-system {}; requorum repair || echo "emptied: $?"
$ctl put /registry/daemonsets/kube-system/kube-proxy {}; requorum repair`).
		Exits(t, command.ExitOK, "registered: 3", "emptied: 3", "may have lost its data")
}
