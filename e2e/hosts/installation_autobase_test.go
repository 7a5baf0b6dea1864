package hosts

import "github.com/requorum/requorum/internal/etcdtest"

// autobase starts etcd through a shell, in its user's home, with an election timeout of 5 s and client certificates.
// Patroni's API has https and a password.
var autobase = patroniInstaller{
	name: "autobase", isInCI: true,
	etcdVersion: etcdtest.V35, etcdProgram: "/usr/local/bin/etcd",
	etcdData: "/var/lib/etcd", postgresData: "/var/lib/postgresql/15/main",
	member: "h", namespace: "/service", scope: "postgres-cluster", checkOptions: "check-ssl verify none",
	etcdctl: "etcdctl --cacert /etc/etcd/tls/ca.crt --cert /etc/etcd/tls/server.crt --key /etc/etcd/tls/server.key",
	speed: &speedTrial{hasPatroni: true, cert: "/etc/tls/server.crt", key: "/etc/tls/server.key",
		byHand: withSystemctl("h", "etcd", debianData)},

	certificates: []string{"/etc/etcd/tls", "/etc/tls"},
	setOwners: `useradd --system --create-home --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd
install -d /var/lib/postgresql/15/main
chmod 700 /var/lib/etcd /var/lib/postgresql/15/main
chmod 400 /etc/etcd/tls/server.key /etc/tls/server.key
chmod 640 /etc/patroni/patroni.yml
chown -R etcd: /etc/etcd/tls
chown -R postgres: /etc/tls /etc/patroni /var/lib/postgresql
`,
	files: map[string]string{
		"/etc/systemd/system/etcd.service": `[Service]
Type=notify
User=etcd
WorkingDirectory=/var/lib/etcd
EnvironmentFile=-/etc/etcd/etcd.conf
ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/local/bin/etcd"
TimeoutStartSec=180
Restart=on-failure
RestartSec=10
[Install]
WantedBy=multi-user.target
`,
		"/etc/etcd/etcd.conf": `ETCD_NAME="h<number>"
ETCD_DATA_DIR="/var/lib/etcd"
ETCD_AUTO_COMPACTION_RETENTION="1"
ETCD_HEARTBEAT_INTERVAL="1000"
ETCD_ELECTION_TIMEOUT="5000"
ETCD_INITIAL_ELECTION_TICK_ADVANCE="false"
ETCD_INITIAL_CLUSTER="<peers>"
ETCD_INITIAL_CLUSTER_STATE="new"
ETCD_INITIAL_CLUSTER_TOKEN="etcd-postgres-cluster"
ETCD_TLS_MIN_VERSION="TLS1.2"

ETCD_ADVERTISE_CLIENT_URLS="https://<address>:2379"
ETCD_LISTEN_CLIENT_URLS="https://<address>:2379,https://127.0.0.1:2379"
ETCD_CLIENT_CERT_AUTH="true"
ETCD_TRUSTED_CA_FILE="/etc/etcd/tls/ca.crt"
ETCD_CERT_FILE="/etc/etcd/tls/server.crt"
ETCD_KEY_FILE="/etc/etcd/tls/server.key"

ETCD_INITIAL_ADVERTISE_PEER_URLS="https://<address>:2380"
ETCD_LISTEN_PEER_URLS="https://<address>:2380"
ETCD_PEER_TRUSTED_CA_FILE="/etc/etcd/tls/ca.crt"
ETCD_PEER_CERT_FILE="/etc/etcd/tls/server.crt"
ETCD_PEER_KEY_FILE="/etc/etcd/tls/server.key"
`,
		"/etc/systemd/system/patroni.service": patroniUnit + "TimeoutSec=60\nRestart=on-failure\n",
		"/etc/patroni/patroni.yml": `name: h<number>
namespace: /service
scope: postgres-cluster
etcd3: {hosts: "<clients>", protocol: https,
  cacert: /etc/tls/ca.crt, cert: /etc/tls/server.crt, key: /etc/tls/server.key}
restapi:
  listen: 0.0.0.0:8008
  connect_address: <address>:8008
  authentication: {username: patroni, password: api-secret}
  cafile: /etc/tls/ca.crt
  certfile: /etc/tls/server.crt
  keyfile: /etc/tls/server.key
bootstrap:
  dcs: {ttl: 30, loop_wait: 10, retry_timeout: 10, maximum_lag_on_failover: 1048576, failsafe_mode: true}
` + postgresSettings,
	},
}.installation()
