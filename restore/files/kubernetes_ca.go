package files

import (
	"context"
	"crypto/x509"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/internal/kube"
)

// readCA returns the control plane of a machine with the CA that the chosen files would overwrite. If no manifest names
// one of these files, it reads the machine's own version, because an API server can be stopped or run in another way.
func (r Request) readCA(ctx context.Context, m machine, chosen kube.FileSet) (kube.ControlPlaneHost, error) {
	h := kube.ControlPlaneHost{IsStacked: m.ServiceProperties().HasControlPlane}
	if m.controlPlane != nil {
		h = *m.controlPlane
	}
	for path := range h.CA {
		if chosen[path] != nil {
			return h, nil
		}
	}

	h.CA = kube.FileSet{}
	for path, data := range chosen {
		if path == r.EtcdCA || !isKubernetesCA(path, data) { // findKeptCA protects that of etcd
			continue
		}
		present, err := inspect(ctx, m.Placed, path)
		if err != nil {
			return h, err
		}
		if !present.Missing {
			h.CA[path] = present.Data
		}
	}
	return h, nil
}

// isKubernetesCA reports whether a file has the path or the subject that installers give the CA of Kubernetes.
func isKubernetesCA(path string, data []byte) bool {
	hasUsualPath, _ := filepath.Match("/etc/kubernetes/*/ca.*", path) // the pattern is valid
	return slices.ContainsFunc(parseCertificates(data), func(c *x509.Certificate) bool {
		hasUsualName := c.Subject.CommonName == "kubernetes" || c.Subject.CommonName == "kubernetes-ca"
		return c.IsCA && (hasUsualPath || hasUsualName)
	})
}
