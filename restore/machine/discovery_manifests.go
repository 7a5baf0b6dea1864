package machine

import (
	"path/filepath"

	"github.com/requorum/requorum/restore/hostapi"
)

// manifests are where the kubelets of kubeadm and RKE2 read static pods.
var manifests = []string{"/etc/kubernetes/manifests/*.yaml", "/var/lib/rancher/rke2/agent/pod-manifests/*.yaml"}

// A manifest is the file of a static pod that runs etcd.
type manifest struct {
	file string
	pod  StaticPod
}

// listManifests returns the static pods of this machine that run etcd.
func listManifests() (found []manifest) {
	for _, pattern := range manifests {
		files, _ := filepath.Glob(pattern) // the patterns are well formed
		for _, file := range files {
			p, err := ReadStaticPod(file)
			if err == nil && p.Etcd() != nil {
				found = append(found, manifest{file, p})
			}
		}
	}
	return found
}

// findManifest returns the static pod that runs etcd with the command line of a process.
func findManifest(proc Process) (_ manifest, found bool) {
	for _, m := range listManifests() {
		if m.pod.IsFirstContainer(proc.Argv) {
			return m, true
		}
	}
	return manifest{}, false
}

// server describes the etcd of the manifest. pid is its process, or 0.
func (m manifest) server(pid int) Server {
	var forecast Launch
	forecast.AddPod(m.pod, m.file, AsFound)
	return Server{PID: pid, Service: hostapi.Service{StaticPod: m.file}, Flags: forecast.Flags}
}

// addControlPlane adds what the manifest of an API server beside the server's own shows.
func (s *Server) addControlPlane() {
	if s.Service.Kind().Properties().HasControlPlane {
		s.APIServer = findAPIServer(filepath.Dir(s.Service.StaticPod))
	}
}
