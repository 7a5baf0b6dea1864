package hosts

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

var kubernetesInstallations = []installation{
	kubeadmOn("kubeadm on one node", 1, nil),
	kubeadmOn("kubeadm on three nodes", 3, &speedTrial{
		cert: "/etc/kubernetes/pki/etcd/peer.crt", key: "/etc/kubernetes/pki/etcd/peer.key", member: "h", user: "root",
		stop:  "mkdir /root/away; mv /etc/kubernetes/manifests/* /root/away; while pidof -q etcd; do sleep 0.2; done",
		start: "mv /root/away/* /etc/kubernetes/manifests; systemctl restart kubelet",
	}),
	kubespray,
}

const kubernetesClient = "Kubernetes, with encrypted Secrets"

var (
	kubernetesSetUp  = []string{installPackage, exportLogin, initAtAmazon}
	kubernetesRepair = instructions{kubernetesEmergency, []string{"requorum repair dcs"}}
)

// kubeadmOn returns a control plane whose etcd runs in static pods. Only containers have etcd in their PATH.
func kubeadmOn(name string, hosts int, speed *speedTrial) installation {
	return installation{
		name: name, client: kubernetesClient, isInCI: hosts == 1,
		hosts: hosts, system: debianRoot, install: installKubeadm,
		equipment: func(t testing.TB) equipment {
			etcd := etcdtest.Binary(t, "etcd", etcdtest.V36)
			return withKubernetes(t, equipment{binds: map[string]string{"/mnt/bin/etcd": etcd}})
		},
		setUp:  instructions{"setup/kubeadm.md", kubernetesSetUp},
		repair: kubernetesRepair, speed: speed,
	}
}

// kubeadmSettings mount the encryption configuration from a directory of its own.
const kubeadmSettings = `apiServer:
  extraArgs: [{name: encryption-provider-config, value: /etc/kubernetes/enc/enc.yaml}]
  extraVolumes: [{name: enc, hostPath: /etc/kubernetes/enc, mountPath: /etc/kubernetes/enc, readOnly: true}]
`

type kubeadmLayout struct{ *kubeUser }

func installKubeadm(l *life) layout {
	l.logControlPlane()
	encryption := newEncryptionConfig("aescbc")
	for _, h := range l.all {
		h.installKubelet(l.t)
		h.file(l.t, "/etc/kubernetes/enc/enc.yaml", encryption, 0o600)
	}
	l.all[0].initControlPlane(l.t, kubeadmSettings)
	for _, h := range l.all[1:] {
		h.joinControlPlane(l.t, l.all[0])
	}
	return kubeadmLayout{newKubeUser(l, len(l.all))}
}

// loseData returns when the kubelet has started the first member again, as an empty cluster.
func (k kubeadmLayout) loseData() {
	k.shell("kill -STOP $(pidof etcd)", k.all...)
	k.shell("rm -r "+debianData+"/member; kill -KILL $(pidof etcd)", k.all...)
	until(k.t, "an empty Kubernetes", func() bool {
		out, _ := k.all[0].try(k.t, "kubectl", "--kubeconfig=/etc/kubernetes/super-admin.conf", "--request-timeout=5s",
			"get", "serviceaccount", "app")
		return strings.Contains(out, "NotFound")
	})
}

// uncheckedKubeadm takes the place of kubeadm, whose checks the hosts do not pass.
const uncheckedKubeadm = `#!/bin/sh
[ "$1 $2" = "init --config" ] && set -- "$1" "$2" "$3"` + withoutPreflight + `
exec /mnt/kube/bin/kubeadm "$@"
`

func (k kubeadmLayout) comeBack() {
	for _, h := range k.all {
		h.installKubelet(k.t)
		k.shell("rm /usr/local/bin/kubeadm", h)
		h.file(k.t, "/usr/local/bin/kubeadm", uncheckedKubeadm, 0o755)
	}

	k.rebuild().Exits(k.t, command.ExitOK, isRebuilt...).Exits(k.t, command.ExitOK, "reconnected")
	k.shell("grep kubelet-client-current.pem /etc/kubernetes/kubelet.conf", k.all...)
}
