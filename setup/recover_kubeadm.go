package setup

import (
	"cmp"
	"context"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/files"
	"github.com/requorum/requorum/storage/catalog"
)

// This file completes a configuration from a pod, which lists neither files nor members, for a machine of the control
// plane. The result does not depend on what ran during the newest backup.

// recoverKubernetes adds the files and the members to the keys of the cluster in a manifest, if it lacks them.
func (r recovery) recoverKubernetes(ctx context.Context, m catalog.Manifest, top, keys map[string]any) {
	listEndpoints(keys, m)
	apiServer, _ := keys["files_from"].(string)
	hasMembers := keys["members"] != nil || keys["distribution"] != nil || keys["statefulset"] != nil
	seeksMembers := !hasMembers && mayBeKubernetes(m, keys)
	if apiServer == "" && !seeksMembers {
		return
	}

	h := history.Load(ctx, r.repo) // what cannot be listed cannot be used, and the restore reports it
	backups := kube.Ancestry(h.Lines, h.Snaps, m.ID)
	_, earlier := kube.FindEarlierFiles(ctx, r.repo, backups)
	if slices.Contains(m.MissingFiles, apiServer) { // the API server was stopped, so its files were unknown
		m.Files = slices.Concat(m.Files, earlier.Files)
		m.MissingFiles = slices.Concat(m.MissingFiles, earlier.MissingFiles)
	}
	if apiServer != "" {
		listStoredFiles(keys, m, apiServer)
	}
	if !seeksMembers {
		return
	}

	isStacked := slices.ContainsFunc(slices.Concat(m.Files, earlier.Files), isKeyOfEtcdCA)
	if !isStacked { // no earlier backup is likely to have more, and each costs a download
		backups = backups[:min(1, len(backups))]
	}
	c, err := r.findKubeadm(ctx, backups)
	switch {
	case c != nil:
		addKubeadm(top, keys, c, m)
		r.note("the stored configuration has no members, and is adapted to a machine of the control plane: with " +
			"kubeadm's members and tls, without serve and election")
	case err != nil || len(backups) == 0 && h.SnapsErr != nil:
		r.note("warning: the stored configuration has no members, and the backup cannot supply them: %v",
			cmp.Or(err, h.SnapsErr))
	}
}

// listEndpoints replaces endpoints_from by the client URLs in a backup, because a new machine has no static pod yet.
func listEndpoints(keys map[string]any, backup catalog.Manifest) {
	var urls []any
	for _, m := range backup.Members {
		if !m.Learner && len(m.ClientURLs) > 0 {
			urls = append(urls, m.ClientURLs[0])
		}
	}
	if keys["endpoints_from"] != nil && keys["endpoints"] == nil && len(urls) > 0 {
		keys["endpoints"] = urls
	}
	if keys["endpoints"] != nil {
		delete(keys, "endpoints_from")
	}
}

// followsPod reports whether only restores have taken backups since the last backup of a pod. So it is directly after a
// rebuild. The pod can return before the restore has taken its backup.
func (r recovery) followsPod(ctx context.Context, m catalog.Manifest) bool {
	h := history.Load(ctx, r.repo) // without a listing, repair asks about the service
	ancestry := kube.Ancestry(h.Lines, h.Snaps, m.ID)
	for i := 1; i < len(ancestry); i++ {
		line, _ := h.Line(ancestry[i-1].Line)
		if line.Run == "" {
			break
		}
		earlier, err := r.repo.Manifest(ctx, ancestry[i])
		if err == nil && strings.Contains(string(earlier.Config), podSecrets) {
			return true
		}
		if ancestry[i].Line == line.Line { // a restore takes only one backup, so the machine has gone on
			break
		}
	}
	return false
}

// mayBeKubernetes reports whether the database of a backup is worth a download in the search for kubeadm.
func mayBeKubernetes(m catalog.Manifest, keys map[string]any) bool {
	agents, _ := keys["agents"].([]any)
	hasAgent := slices.ContainsFunc(agents, func(agent any) bool {
		kinds, _ := agent.(map[string]any)
		_, isKubernetes := kinds["kubernetes"]
		return isKubernetes
	})
	mayHavePods := m.TransientKeys == nil || *m.TransientKeys > 0
	return hasAgent || mayHavePods || len(m.Files)+len(m.MissingFiles) > 0
}

// isKeyOfEtcdCA reports whether a file is the key with which kubeadm issues the certificates of its own etcd.
func isKeyOfEtcdCA(file string) bool { return strings.HasSuffix(file, "/etcd/ca.key") }

// findKubeadm returns kubeadm's configuration from the first of the backups that it tries and that has one, or else the
// first error. A backup can be damaged, or follow a deletion. The steps double, so that few databases are fetched.
func (r recovery) findKubeadm(ctx context.Context, backups []catalog.Snapshot) (_ *kube.KubeadmConfig, first error) {
	for i := 0; i < len(backups); i = max(i+1, min(2*i, len(backups)-1)) {
		c, err := r.readKubeadm(ctx, backups[i:])
		if c != nil {
			return c, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// readKubeadm returns kubeadm's configuration in the first backup of an ancestry, or nil.
func (r recovery) readKubeadm(ctx context.Context, ancestry []catalog.Snapshot) (*kube.KubeadmConfig, error) {
	finder, point, err := r.source.FindPointIn(ctx, r.repo,
		history.Request{At: ancestry[0].ID, Whole: true, Installs: true})
	if err != nil {
		return nil, err
	}
	defer finder.Close()

	stored, _, err := kube.LoadAllFiles(ctx, r.repo, ancestry)
	if err != nil {
		return nil, err
	}
	return files.ReadKubeadm(ctx, finder, point, stored)
}

// addKubeadm completes the keys of a recovered cluster that was backed up without members, as from a pod, so that it
// can be restored on a machine of its control plane.
func addKubeadm(top, keys map[string]any, c *kube.KubeadmConfig, backup catalog.Manifest) {
	var members []any
	for _, m := range backup.Members {
		if m.Learner || m.Name == "" {
			continue
		}
		member := map[string]any{"name": m.Name, "peer_url": first(m.PeerURLs), "data_dir": c.DataDir,
			"client_url": toAddress(first(m.ClientURLs), m.PeerURLs),
			"host":       cluster.SSHHost("root", m.PeerURLs), // also here, because the next rebuild can be on another machine
			"service":    map[string]any{"static_pod": "/etc/kubernetes/manifests/etcd.yaml"}}
		if isThisMachine(first(m.PeerURLs)) {
			member["local_on"], _ = os.Hostname() // without one, SSH is used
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

// listStoredFiles replaces files_from, which is apiServer, by the files that it led to. A new machine has no API server
// yet, and restore-files writes only what is listed.
func listStoredFiles(keys map[string]any, backup catalog.Manifest, apiServer string) {
	if len(backup.Files) == 0 {
		return
	}
	var paths []string
	for _, file := range slices.Concat(backup.Files, backup.MissingFiles) {
		escaped := strings.ReplaceAll(file, "$", "$$")
		if file != apiServer && !slices.Contains(paths, escaped) {
			paths = append(paths, escaped)
		}
	}
	keys["files"] = paths
	delete(keys, "files_from")
}

// isThisMachine reports whether a URL has an IP address of this machine.
func isThisMachine(raw string) bool { return network.IsOwnAddress(hostOf(raw)) }
