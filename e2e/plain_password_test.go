package e2e

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// Two of three members advertise http at addresses that no interface has, and so stand for other machines. They count
// their logins themselves.
func TestPasswordCrossesNoNetworkUnasked(t *testing.T) {
	t.Parallel()
	inPrivate(t, `ip route add local 192.0.2.0/24 dev lo
here=http://127.0.0.1:2379 others=http://192.0.2.2:2379,http://192.0.2.3:2379
for i in 1 2 3; do
	client=http://192.0.2.$i:2379 peer=http://192.0.2.$i:2380
	listen=$client; if [ $i = 1 ]; then listen=$client,$here; fi
	etcd --name m$i --data-dir m$i --listen-client-urls $listen --advertise-client-urls $client --bcrypt-cost 4 \
		--listen-peer-urls $peer --initial-advertise-peer-urls $peer --initial-cluster \
		m1=http://192.0.2.1:2380,m2=http://192.0.2.2:2380,m3=http://192.0.2.3:2380 >>log 2>&1 &
done
retry() { for i in $(seq 600); do "$@" >/dev/null 2>&1 && return; sleep .1; done; "$@"; }
exits() { code=0; "${@:2}" >out 2>&1 || code=$?; cat out; [ $code = $1 ]; }
logins() {
	for i in 2 3; do
		exec 3<>/dev/tcp/192.0.2.$i/2379; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3
	done | awk '/^grpc_server_started_total.*"Authenticate"/ { n += $2 } END { print n + 0 }'
}
ctl=`+etcdtest.Binary(t, "etcdctl", etcdtest.Latest)+`
retry $ctl --endpoints $here,$others endpoint health
$ctl put greeting hello; $ctl user add root:secret; $ctl user grant-role root root
flags="--store bk --spool-dir spool --allow-tmpfs-spool"
requorum backup $flags --endpoints $here # remembers the other members
$ctl auth enable; export ETCDCTL_USER=root:secret

requorum backup $flags --endpoints $here
exits 1 requorum check $flags --endpoints $here -o json; grep '"unasked"' out; grep -F $others out
requorum serve $flags --endpoints $here --listen 127.0.0.1:0 --log-format json 2>serve.log &
retry grep '"problem":"unasked"' serve.log; kill $!; wait $!
elsewhere='unshare -pf --mount-proc' # members whose processes init sees are on this machine
exits 2 $elsewhere $init --endpoints $here; grep -F $here, out | grep -F $others; test ! -e requorum.yaml

# The configuration has only the member on this machine. A restore asks the others, too.
cat >one.yaml <<END
clusters:
  default:
    stores: [main]
    username: root
    password: secret
    members:
      - {name: m1, host: local, peer_url: "http://192.0.2.1:2380", client_url: "$here", data_dir: $PWD/m1,
         service: {start: "false"}}
stores: {main: {file: {path: bk}}}
spool_dir: spool
allow_tmpfs_spool: true
END
exits 14 requorum -c one.yaml restore default --yes
echo "unasked: $(logins) logins"

# One address of another machine allows the rest.
requorum check $flags --endpoints $here,http://192.0.2.2:2379
test $(logins) -ge 2`).Exits(t, command.ExitOK, "unasked: 0 logins", "3 of 3")
}
