package hosts

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// kubespray has the users, modes and settings of Kubespray's roles at commit 46dbdd39, with kube_encrypt_secret_data.
// etcd is a unit on three hosts, of which the last has no control plane. The kubelets are set up by kubeadm alone.
var kubespray = installation{
	name: "Kubespray", client: kubernetesClient,
	hosts: 3, system: debianRoot, hasOnlySudo: true, install: installKubespray,
	equipment: func(t testing.TB) equipment { return withKubernetes(t, withEtcd(t, etcdtest.V35)) },
	setUp:     instructions{"setup/serve.md", kubernetesSetUp},
	repair:    kubernetesRepair, repetitions: 2,
	speed: &speedTrial{cert: kubesprayEtcdCerts + "/admin-h1.pem", key: kubesprayEtcdCerts + "/admin-h1-key.pem",
		byHand: withSystemctl("etcd", "root", debianData)},
}

const (
	kubesprayAPIServers = 2
	kubesprayEtcdCerts  = "/etc/ssl/etcd/ssl"
	kubesprayEncryption = "/etc/kubernetes/ssl/secrets_encryption.yaml"
)

const kubesprayUnit = `[Unit]
After=network.target
[Service]
ExecStart=/usr/local/bin/etcd
EnvironmentFile=/etc/etcd.env
User=root
Type=notify
NotifyAccess=all
Restart=always
RestartSec=10
LimitNOFILE=40000
[Install]
WantedBy=multi-user.target
`

const kubesprayEnv = `ETCD_NAME={member}
ETCD_DATA_DIR=/var/lib/etcd
ETCD_INITIAL_CLUSTER={peers}
ETCD_INITIAL_CLUSTER_STATE=new
ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd

ETCD_LISTEN_CLIENT_URLS=https://{address}:2379,https://127.0.0.1:2379
ETCD_ADVERTISE_CLIENT_URLS=https://{address}:2379
ETCD_CLIENT_CERT_AUTH=true
ETCD_CERT_FILE={certs}/member-{host}.pem
ETCD_KEY_FILE={certs}/member-{host}-key.pem
ETCD_TRUSTED_CA_FILE={certs}/ca.pem

ETCD_LISTEN_PEER_URLS=https://{address}:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://{address}:2380
ETCD_PEER_CLIENT_CERT_AUTH=True
ETCD_PEER_CERT_FILE={certs}/member-{host}.pem
ETCD_PEER_KEY_FILE={certs}/member-{host}-key.pem
ETCD_PEER_TRUSTED_CA_FILE={certs}/ca.pem

ETCD_HEARTBEAT_INTERVAL=250
ETCD_ELECTION_TIMEOUT=5000
ETCD_AUTO_COMPACTION_RETENTION=8
ETCD_QUOTA_BACKEND_BYTES=2147483648
ETCD_SNAPSHOT_COUNT=100000
ETCD_PROXY=off
ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=True
ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s

ETCDCTL_ENDPOINTS=https://127.0.0.1:2379
ETCDCTL_CERT={certs}/admin-{host}.pem
ETCDCTL_KEY={certs}/admin-{host}-key.pem
ETCDCTL_CACERT={certs}/ca.pem
`

// kubesprayIssue writes a CA, and three certificates for each host. Each is valid for all hosts.
const kubesprayIssue = `names=DNS:localhost,IP:127.0.0.1
for n in 1 2 3; do names+=,DNS:h$n,IP:` + network + `1$n; done
issue() {
	openssl req -x509 -newkey rsa:2048 -noenc -days 36500 -subj /CN=etcd-$1 -keyout $1-key.pem -out $1.pem ${@:2}
}
issue ca
for name in {member,admin,node}-h{1,2,3}; do
	issue $name -CA ca.pem -CAkey ca-key.pem -addext basicConstraints=CA:FALSE -addext subjectAltName=$names \
		-addext extendedKeyUsage=serverAuth,clientAuth
done`

const kubespraySettings = `clusterName: cluster.local
certificatesDir: /etc/kubernetes/ssl
apiServer: {extraArgs: [{name: encryption-provider-config, value: ` + kubesprayEncryption + `}]}
etcd:
  external:
    endpoints: ["https://%[1]s11:2379", "https://%[1]s12:2379", "https://%[1]s13:2379"]
    caFile: %[2]s/ca.pem
    certFile: %[2]s/node-h1.pem
    keyFile: %[2]s/node-h1-key.pem
`

type kubesprayLayout struct{ *kubeUser }

func installKubespray(l *life) layout {
	l.logControlPlane()
	installKubesprayEtcd(l)
	initKubesprayControlPlane(l)
	l.all[1].joinControlPlane(l.t, l.all[0])
	return kubesprayLayout{newKubeUser(l, kubesprayAPIServers)}
}

// installKubesprayEtcd starts an empty etcd with a new CA. Afterwards, a member without data does not start.
func installKubesprayEtcd(l *life) {
	need.Programs(l.t, "openssl")
	certs := l.t.TempDir()
	must(l.t, "env", "-C", certs, "bash", "-ec", kubesprayIssue)
	var peers []string
	for n, h := range l.all {
		peers = append(peers, fmt.Sprintf("etcd%d=https://%s:2380", n+1, h.addr))
	}
	for n, h := range l.all {
		h.file(l.t, "/etc/systemd/system/etcd.service", kubesprayUnit, 0o644)
		h.file(l.t, "/etc/etcd.env", strings.NewReplacer("{member}", fmt.Sprint("etcd", n+1), "{host}", h.name,
			"{address}", h.addr, "{peers}", strings.Join(peers, ","), "{certs}", kubesprayEtcdCerts).
			Replace(kubesprayEnv), 0o640)
		must(l.t, "sh", "-c", `install -D -m 640 -t "$1" "$0"/*`, certs, h.disk("root", kubesprayEtcdCerts))
	}
	l.shell("cd "+kubesprayEtcdCerts+`; useradd --system etcd; chown -R etcd .; chmod 700 .
		systemctl enable --now --no-block etcd`, l.all...)
	l.shell("systemctl start etcd; sed -i s/STATE=new/STATE=existing/ /etc/etcd.env", l.all...)
}

// initKubesprayControlPlane prepares both nodes, and starts the first. It keeps the keys that it finds.
func initKubesprayControlPlane(l *life) {
	first, nodes := l.all[0], l.all[:kubesprayAPIServers]
	encryption := cmp.Or(first.read(l.t, kubesprayEncryption), newEncryptionConfig("secretbox"))
	for _, h := range nodes {
		h.installKubelet(l.t)
		h.file(l.t, kubesprayEncryption, encryption, 0o640)
	}
	l.shell(`groupadd --system kube-cert; useradd --system --gid kube-cert kube
		cd /etc/kubernetes; chown kube . manifests; ln -sT /etc/kubernetes/ssl pki
		chgrp kube-cert `+kubesprayEncryption, nodes...)
	first.initControlPlane(l.t, fmt.Sprintf(kubespraySettings, network, kubesprayEtcdCerts))
	l.shell("install -D -m 600 /etc/kubernetes/admin.conf /root/.kube/config", first)
}

func (k kubesprayLayout) loseData() {
	k.shell("kill -STOP $(pidof etcd)", k.all...)
	k.shell("rm -r "+debianData+"; kill -KILL $(pidof etcd)", k.all...)
	until(k.t, "etcd to start without data", func() bool { return k.all[2].unit(k.t, "etcd", "NRestarts") != "0" })
}

func (k kubesprayLayout) comeBack() {
	installKubesprayEtcd(k.life)
	k.rebuild().Exits(k.t, command.ExitPartly, "the machine of etcd1 only")
	k.shell("test ! -e /etc/kubernetes", k.all[kubesprayAPIServers:]...)

	initKubesprayControlPlane(k.life)
	k.attempt(k.all[0], lostPage, repairFromKey).Exits(k.t, command.ExitPartly, "run your whole installer")

	k.all[1].joinControlPlane(k.t, k.all[0])
	k.attempt(k.all[0], lostPage, repairFromKey).Exits(k.t, command.ExitOK, isRebuilt...)
}
