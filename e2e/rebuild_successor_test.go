package e2e

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The successor has another name and address, and an empty etcd runs there. It gets the data only when the old machine
// is off, and the start command is its own.
func TestRebuildOnASuccessor(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.CI)
	inPrivate(t, `ctl=`+etcdtest.Binary(t, "etcdctl", etcdtest.Latest)+` top=$PWD
boot() {
	ip address add $2/32 dev lo
	etcd --name $1 --data-dir $top/data --listen-client-urls http://$2:2379 --advertise-client-urls http://$2:2379 \
		--listen-peer-urls http://$2:2380 --initial-advertise-peer-urls http://$2:2380 \
		--initial-cluster $1=http://$2:2380 >>$top/log 2>&1 &
	pid=$!
	timeout 2m sh -c "until $ctl --endpoints $2:2379 endpoint health >/dev/null 2>&1; do sleep .1; done"
}
repair() {
	requorum repair --store $top/store --identity-file requorum.key --yes --fenced m1 --successor m1=n1@10.9.0.2
}

boot m1 10.9.0.1; $ctl --endpoints 10.9.0.1:2379 put /app/key before-the-loss
mkdir store old new; cd old
requorum init dcs --store $top/store --encrypt --spool-dir $top/spool --allow-tmpfs-spool
cd ../new; cp ../old/requorum.key .
repair || echo "while the old machine serves: $?"

kill -9 $pid; wait $pid || true; rm -r $top/data; boot n1 10.9.0.2
repair || echo "with the old start command: $?"

sed -i '/start:/{s/10.9.0.1/10.9.0.2/g; s/ m1/ n1/g}' requorum.yaml
repair
$ctl --endpoints 10.9.0.2:2379 get /app/key`).Exits(t, command.ExitOK,
		"while the old machine serves: 14", "still answers at http://10.9.0.1:2379",
		"with the old start command: 2", "service.start of m1", "dcs is rebuilt", "before-the-loss")
}
