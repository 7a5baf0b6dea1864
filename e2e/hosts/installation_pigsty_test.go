package hosts

import "github.com/requorum/requorum/internal/etcdtest"

// pigsty gives etcd a configuration file and users with passwords. Root's profile has etcdctl's variables. The names of
// members, Patroni nodes and hosts differ, and Patroni's files are behind symbolic links.
var pigsty = patroniInstaller{
	name:        "Pigsty",
	etcdVersion: etcdtest.V36, etcdProgram: "/usr/bin/etcd",
	etcdData: "/data/etcd", postgresData: "/pg/data",
	member: "etcd-", namespace: "/pg", scope: "pg-meta", etcdctl: "etcdctl",

	certificates: []string{"/etc/etcd", "/data/postgres/pg-meta-15/cert"},
	setOwners: `useradd --system --home-dir /var/lib/etcd etcd
ln -s /data/postgres/pg-meta-15 /pg
ln -s /pg/conf/pg-meta.yml /etc/patroni/patroni.yml
install -d -m 700 /data/etcd /pg/data
install -d -m 770 /var/lib/etcd
chmod 750 /etc/etcd
chmod 640 /etc/etcd/etcd.pass /pg/conf/pg-meta.yml
chown -R etcd: /etc/etcd /data/etcd /var/lib/etcd
chown root /etc/etcd/etcd.pass
chown -R postgres: /data/postgres
`,
	addUsers: `unset ETCDCTL_USER
etcdctl role add pg-meta
etcdctl role grant-permission pg-meta --prefix readwrite /pg/pg-meta/
etcdctl user add pg-meta:scope-secret
etcdctl user grant-role pg-meta pg-meta
etcdctl user add root:root-secret
etcdctl auth enable
`,
	files: map[string]string{
		"/etc/systemd/system/etcd.service": `[Service]
Type=notify
User=etcd
WorkingDirectory=/data/etcd
ExecStart=/usr/bin/etcd --config-file /etc/etcd/etcd.conf
TimeoutSec=60
Restart=on-failure
RestartSec=5
[Install]
WantedBy=multi-user.target
`,
		"/etc/etcd/etcd.conf": `name: etcd-<number>
data-dir: /data/etcd
quota-backend-bytes: 8589934592
auto-compaction-mode: periodic
auto-compaction-retention: 24h
initial-cluster: <peers>
initial-cluster-state: new
initial-cluster-token: etcd

advertise-client-urls: https://<address>:2379
listen-client-urls: https://<address>:2379,https://127.0.0.1:2379
client-transport-security:
  {trusted-ca-file: /etc/etcd/ca.crt, cert-file: /etc/etcd/server.crt, key-file: /etc/etcd/server.key}

initial-advertise-peer-urls: https://<address>:2380
listen-peer-urls: https://<address>:2380
peer-transport-security:
  {trusted-ca-file: /etc/etcd/ca.crt, cert-file: /etc/etcd/server.crt, key-file: /etc/etcd/server.key}
`,
		"/etc/etcd/etcd.pass": "root-secret\n",
		"/etc/profile.d/etcdctl.sh": `export ETCDCTL_ENDPOINTS=<client-urls> ETCDCTL_USER=root:$(cat /etc/etcd/etcd.pass)
export ETCDCTL_CACERT=/etc/etcd/ca.crt ETCDCTL_CERT=/etc/etcd/server.crt ETCDCTL_KEY=/etc/etcd/server.key
`,
		"/etc/systemd/system/patroni.service": patroniUnit + "TimeoutStopSec=120\nRestart=no\n",
		"/data/postgres/pg-meta-15/conf/pg-meta.yml": `name: pg-meta-<number>
namespace: /pg/
scope: pg-meta
etcd3: {hosts: "<clients>", protocol: https, username: pg-meta, password: scope-secret,
  cacert: /pg/cert/ca.crt, cert: /pg/cert/server.crt, key: /pg/cert/server.key}
restapi:
  listen: <address>:8008
  connect_address: <address>:8008
  authentication: {username: postgres, password: api-secret}
  allowlist: [<addresses>]
tags: {clonefrom: true}
bootstrap:
  dcs: {ttl: 30, loop_wait: 5, retry_timeout: 10, primary_start_timeout: 25, failsafe_mode: true}
` + postgresSettings,
	},
}.installation()
