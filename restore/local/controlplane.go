package local

import (
	"path/filepath"

	"github.com/requorum/requorum/internal/hosts/staticpod"
	"github.com/requorum/requorum/internal/k8s/kubeadm"
	"github.com/requorum/requorum/restore"
)

// manifestDir returns the directory of the static pods on the machine of a service, however that runs etcd.
func manifestDir(s restore.Service) string {
	if s.StaticPod == "" {
		return kubeadm.Manifests
	}
	return filepath.Dir(s.StaticPod)
}

// inspectControlPlane returns what the static pods on the member's machine are configured with, also while a run holds
// their manifests. It returns nil if there is no API server.
func (p *memberDirs) inspectControlPlane() *kubeadm.Host {
	return staticpod.ReadControlPlane(manifestDir(p.member.Service), p.state)
}
