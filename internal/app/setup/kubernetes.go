package setup

import (
	"context"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/k8s/kube"
	"github.com/requorum/requorum/internal/k8s/kubeadm"
	"github.com/requorum/requorum/internal/sys/loopback"
	"github.com/requorum/requorum/internal/text/setting"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/storage/catalog"
)

// findKubernetes returns the prefix below which API servers store their objects, or "".
func findKubernetes(ctx context.Context, client *cluster.Client, servers []local.Server) (string, error) {
	for _, prefix := range kubernetesPrefixes(servers) {
		if kv, err := client.GetKey(ctx, prefix+kubeadm.Marker); kv != nil || err != nil {
			return prefix, err
		}
	}
	return "", nil
}

// kubernetesPrefixes returns where API servers may store their objects, the most likely prefix first.
func kubernetesPrefixes(servers []local.Server) (all []string) {
	prefixes := kube.KnownPrefixes()
	for _, s := range servers {
		if s.APIServer != nil {
			prefixes = slices.Concat(s.APIServer.Prefixes, prefixes)
		}
	}
	for _, prefix := range prefixes {
		all = append(all, path.Join("/", prefix)+"/")
	}
	return all
}

// files returns the files that the machines of a control plane share.
func (c *Cluster) files() []string {
	for _, m := range c.members {
		if len(m.files) > 0 && c.kubernetes != "" {
			return m.files
		}
	}
	return nil
}

// Warning returns why the backups of a Kubernetes cluster will lack its certificates and keys, or "".
func (d Draft) Warning() string {
	const lack = "the backups lack the certificates and keys of Kubernetes, which new machines need: "
	switch {
	case d.found.kubernetes == "":
	case len(d.found.files()) == 0:
		return lack + "no API server's manifest was found; list them under files"
	case len(d.Recipients) == 0:
		return lack + "they are only stored encrypted; add recipients, and remove the # before files"
	}
	return ""
}

// writeKubernetes writes the keys for a control plane, except for its agent.
func (d Draft) writeKubernetes(line func(string, ...any)) {
	if prefix := d.found.kubernetes; prefix != "" && prefix != kube.DefaultPrefix {
		line("    keep_leased: %s", inlineList([]string{prefix + "events/"}))
	}
	comment := ""
	if len(d.Recipients) == 0 {
		comment = "# "
	}
	for i, file := range d.found.files() {
		if i == 0 {
			line("    %sfiles: # stored with each backup; they need recipients", comment)
		}
		line("    %s  - %s", comment, setting.Scalar(file))
	}
}

// addKubeadm completes the keys of a recovered cluster that was backed up without members, as from a pod, so that it
// can be restored on a machine of its control plane.
func addKubeadm(top, keys map[string]any, c *kubeadm.Config, backup catalog.Manifest) {
	var members []any
	for _, m := range backup.Members {
		if m.Learner || m.Name == "" {
			continue
		}
		member := map[string]any{"name": m.Name, "peer_url": first(m.PeerURLs), "client_url": first(m.ClientURLs),
			"data_dir": c.DataDir, "service": map[string]any{"static_pod": "/etc/kubernetes/manifests/etcd.yaml"}}
		if !isThisMachine(first(m.PeerURLs)) {
			member["host"] = SSHHost("root", m.PeerURLs)
		}
		members = append(members, member)
	}
	dir := path.Join(c.CertificatesDir, "etcd")
	keys["members"], keys["tls"] = members, map[string]any{"ca": dir + "/ca.crt",
		"cert": dir + "/healthcheck-client.crt", "key": dir + "/healthcheck-client.key"}
	delete(keys, "endpoints") // they may be names inside the cluster
	delete(top, "serve")      // these two name files of the pod
	delete(top, "election")
	if len(backup.Recipients) > 0 { // a pod has them in variables
		keys["recipients"] = backup.Recipients
	}
	if keys["agents"] == nil {
		keys["agents"] = []any{map[string]any{"kubernetes": map[string]any{"prefix": c.Prefix}}}
	}
}

// listStoredFiles replaces files_from in the keys of a recovered cluster by the files that it led to. A new machine has
// no API server yet, and restore-files writes only what is listed.
func listStoredFiles(keys map[string]any, backup catalog.Manifest) {
	manifest, ok := keys["files_from"].(string)
	if !ok || len(backup.Files) == 0 {
		return
	}
	var paths []string
	for _, file := range slices.Concat(backup.Files, backup.MissingFiles) {
		if file != manifest {
			paths = append(paths, strings.ReplaceAll(file, "$", "$$"))
		}
	}
	keys["files"] = paths
	delete(keys, "files_from")
}

// isThisMachine reports whether a URL has an IP address of this machine.
func isThisMachine(raw string) bool {
	u, err := url.Parse(raw)
	return err == nil && loopback.IsOwnAddress(u.Hostname())
}
