package local

import (
	"path/filepath"

	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// manifestDir returns the directory of the static pods on the machine of a service, however that runs etcd.
func manifestDir(s hostapi.Service) string {
	if s.StaticPod == "" {
		return kube.ManifestsDir
	}
	return filepath.Dir(s.StaticPod)
}

// inspectControlPlane returns what the control plane on the machine of a service is configured with, or nil if no API
// server is installed. held are the directories in which a run keeps manifests.
func inspectControlPlane(s hostapi.Service, held ...string) *kube.ControlPlaneHost {
	dir := manifestDir(s)
	h := machine.ReadControlPlane(append([]string{dir}, held...)...)

	// Beside a stacked etcd, restore-files and kubeadm write lost manifests again, and a restore always waits.
	if h != nil || s.Kind().Properties().HasControlPlane {
		return h
	}
	return machine.ReadStoppedControlPlane(dir)
}
