package hosts

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

const (
	kubernetesEmergency = "emergency/kubernetes.md"
	// withoutPreflight is for kubeadm, whose checks the hosts do not pass.
	withoutPreflight = " --ignore-preflight-errors=all"
)

// containerdUnit also gives the kubelet stand-ins for what belongs to the real machine.
const containerdUnit = `[Service]
Type=notify
Environment=PATH=/mnt/bin:/mnt/node/usr/bin:/usr/sbin:/usr/bin
ExecStartPre=/bin/bash -ec '. /mnt/node.sh; cover_sysctls; ln -sf null /dev/kmsg; mount --make-rshared /'
ExecStart=/mnt/node/usr/bin/containerd
KillMode=process
Restart=always
[Install]
WantedBy=multi-user.target
`

const kubeletUnit = `[Unit]
After=containerd.service
ConditionPathExists=/var/lib/kubelet/config.yaml
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=/usr/local/bin/kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \
	--bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS
Restart=always
RestartSec=10
[Install]
WantedBy=multi-user.target
`

// withKubernetes adds what [debian.installKubelet] needs.
func withKubernetes(t testing.TB, e equipment) equipment {
	e.containers = true
	e.binds["/mnt/kube"] = need.Provided(t, "REQUORUM_LAB_KUBE")
	e.binds["/mnt/node"] = need.Provided(t, "REQUORUM_LAB_NODE")
	return e
}

// installKubelet installs containerd, the images, kubelet, kubeadm and kubectl, and writes /root/kubeadm.yaml.
func (h *debian) installKubelet(t *testing.T) {
	t.Helper()
	ip(t, "-n", h.ns, "route", "replace", "default", "via", deskAddr) // kubeadm takes the address of this route
	in(t, h.ns, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")  // of the host's network namespace
	h.file(t, "/etc/systemd/system/containerd.service", containerdUnit, 0o644)
	h.file(t, "/etc/systemd/system/kubelet.service", kubeletUnit, 0o644)
	h.file(t, "/mnt/node.sh", must(t, "cat", "../kubernetes/node.sh"), 0o644)
	h.bash(t, `. /mnt/node.sh
		mkdir -p /mnt/bin /etc/kubernetes/manifests
		ln -s /mnt/kube/bin/kube{adm,ctl,let} /mnt/node/usr/bin/ctr /usr/local/bin
		rm -f /etc/resolv.conf; touch /etc/resolv.conf
		prepare_containers
		configure_containerd `+strings.TrimPrefix(h.addr, network)+`
		write_kubeadm_config
		systemctl enable --now containerd kubelet
		ctr -n k8s.io images import /mnt/images.tar`)
}

// bash runs a script in root's home, and returns its trimmed stdout. The script must succeed.
func (h *debian) bash(t *testing.T, script string) string {
	t.Helper()
	r := command.Run(t, h.login(t, "KUBECONFIG=/etc/kubernetes/admin.conf"), "bash", "-ec",
		"set -o pipefail; cd\n"+script)
	return strings.TrimSpace(r.Exits(t, command.ExitOK).Stdout)
}

// newEncryptionConfig returns a configuration that encrypts Secrets with a new key.
func newEncryptionConfig(provider string) string {
	key := make([]byte, 32)
	rand.Read(key)
	return fmt.Sprintf(`apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers: [%s: {keys: [{name: key, secret: %s}]}, identity: {}]
`, provider, base64.StdEncoding.EncodeToString(key))
}

// initControlPlane runs kubeadm init with further lines of its ClusterConfiguration.
func (h *debian) initControlPlane(t *testing.T, settings string) {
	t.Helper()
	h.file(t, "/root/kubeadm.yaml", h.read(t, "/root/kubeadm.yaml")+settings, 0o600)
	h.bash(t, "kubeadm init --config kubeadm.yaml")
}

func (h *debian) joinControlPlane(t *testing.T, first *debian) {
	t.Helper()
	key := first.bash(t, "kubeadm init phase upload-certs --upload-certs --config kubeadm.yaml | tail -1")
	h.bash(t, first.bash(t, "kubeadm token create --print-join-command --certificate-key "+key)+withoutPreflight)
}

// logControlPlane logs the last lines of each kubelet and container if the test fails.
func (l *life) logControlPlane() {
	l.t.Cleanup(func() {
		if !l.t.Failed() {
			return
		}
		for _, h := range l.all {
			l.t.Log(h.lastLog("kubelet"))
			logs, _ := filepath.Glob(h.disk("root", "/var/log/pods/*/*/*.log"))
			for _, log := range logs {
				log = strings.TrimPrefix(log, h.disk("root"))
				text := h.read(l.t, log)
				l.t.Logf("%s\n%s", log, text[max(0, len(text)-1500):])
			}
		}
	})
}

// A kubeUser works with the credentials that the first control plane has issued.
type kubeUser struct {
	*life
	apiServers            int // they run on the first hosts
	kubeconfig, ca, token string
	secrets               []string // the value of each Secret so far
}

func newKubeUser(l *life, apiServers int) *kubeUser {
	h := l.all[0]
	return &kubeUser{life: l, apiServers: apiServers,
		kubeconfig: h.bash(l.t, "cat /etc/kubernetes/admin.conf"),
		ca:         h.bash(l.t, "cat /etc/kubernetes/pki/ca.crt"),
		token: h.bash(l.t, `kubectl create serviceaccount app >&2
			kubectl create role reader --verb get --resource secrets >&2
			kubectl create rolebinding reader --role reader --serviceaccount default:app >&2
			kubectl create token app --duration 24h`)}
}

// prove creates a Secret and a Deployment with the kubeconfig. The rollout needs each part of the control plane and a
// kubelet. With the token, prove then reads all Secrets from each API server.
func (u *kubeUser) prove() {
	h, name, value := u.all[0], fmt.Sprint("proof-", len(u.secrets)), rand.Text()
	u.secrets = append(u.secrets, value)
	h.file(u.t, "/root/user/kubeconfig", u.kubeconfig, 0o600)
	h.file(u.t, "/root/user/ca.crt", u.ca, 0o600)
	h.bash(u.t, fmt.Sprintf(`. /mnt/node.sh; export KUBECONFIG=user/kubeconfig
		kubectl create secret generic %[1]s --from-literal value=%[2]s
		kubectl create deployment %[1]s --image $pause
		kubectl rollout status deployment %[1]s --timeout 3m`, name, value))
	if plain, _ := h.try(u.t, "grep", "-rl", value, debianData); plain != "" {
		u.t.Fatalf("the Secret is not encrypted: %s", plain)
	}
	for _, server := range u.all[:u.apiServers] {
		for n, want := range u.secrets {
			got := h.bash(u.t, fmt.Sprintf(`kubectl --kubeconfig /dev/null --certificate-authority user/ca.crt \
				--server https://%s:6443 --token %s get secret proof-%d -o jsonpath={.data.value} | base64 -d`,
				server.addr, u.token, n))
			if got != want {
				u.t.Fatalf("on %s, Secret proof-%d is %q, not %q", server.name, n, got, want)
			}
		}
	}
}
