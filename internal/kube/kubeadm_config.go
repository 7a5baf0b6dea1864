package kube

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The configuration of a new machine, and the commands that use it before and after the restore.
const (
	KubeadmConfigPath = "/etc/kubernetes/requorum-kubeadm.yaml"
	InitCommand       = "kubeadm init --config " + KubeadmConfigPath
	FinalizeCommand   = "kubeadm init phase kubelet-finalize all --config " + KubeadmConfigPath
	// RepeatInitCommand accepts the manifests that an interrupted InitCommand has written.
	RepeatInitCommand = InitCommand + " --ignore-preflight-errors=" + manifestCheck + "kube-apiserver.yaml," +
		manifestCheck + "kube-controller-manager.yaml," + manifestCheck + "kube-scheduler.yaml," + manifestCheck +
		"etcd.yaml"

	manifestCheck = "FileAvailable--etc-kubernetes-manifests-"
)

// PrintJoinScript prints the command with which a new machine joins the control plane. Without the stored
// configuration, kubeadm would assume the default paths, and ask the internet for a version.
const PrintJoinScript = `kubectl -n kube-system get cm kubeadm-config -o jsonpath={.data.ClusterConfiguration} >c.yml
key=$(kubeadm init phase upload-certs --upload-certs --config c.yml | tail -1)
kubeadm token create --print-join-command --certificate-key "$key"`

// KubeadmConfigKey is the key of kubeadm's configuration in etcd, below the prefix.
const KubeadmConfigKey = systemConfigMaps + "kubeadm-config"

// The files of a kubelet that kubeadm has set up.
const (
	KubeletSettings    = "/var/lib/kubelet/config.yaml" // written last
	KubeletKubeconfig  = "/etc/kubernetes/kubelet.conf"
	KubeletCertificate = "/var/lib/kubelet/pki/kubelet-client-current.pem" // which the kubelet renews
)

// A KubeadmConfig is the configuration that kubeadm has stored in a cluster whose etcd it runs.
type KubeadmConfig struct {
	Prefix, CertificatesDir, DataDir string
	Endpoint                         Endpoint // see [KubeadmConfig.PlaceOn]

	machines         []Machine // of the stored control plane
	cluster, kubelet map[string]any
	etcd             map[string]any // etcd.local in cluster
	apiServer        func(node string) (endpoint string)
}

// Config returns kubeadm's configuration, or nil if the state has none, or has an external etcd.
func (s *State) Config(keys Keys) (*KubeadmConfig, error) {
	c := &KubeadmConfig{Prefix: s.prefix, apiServer: func(node string) string { return s.findEndpoint(keys, node) }}
	err := errors.Join(yaml.Unmarshal([]byte(s.setting(keys, "kubeadm-config", "ClusterConfiguration")), &c.cluster),
		yaml.Unmarshal([]byte(s.setting(keys, "kubelet-config", "kubelet")), &c.kubelet))
	if _, exists := s.system[KubeadmConfigKey]; exists && c.cluster == nil && err == nil {
		err = errors.New("it is empty, or the stored keys do not decrypt it")
	}
	if err != nil {
		return nil, fmt.Errorf("kubeadm's configuration in the backup: %w", err)
	}
	etcd, _ := c.cluster["etcd"].(map[string]any)
	local, _ := etcd["local"].(map[string]any)
	if local == nil {
		return nil, nil
	}
	certificates, _ := c.cluster["certificatesDir"].(string)
	data, _ := local["dataDir"].(string)
	c.CertificatesDir, c.DataDir = cmp.Or(certificates, "/etc/kubernetes/pki"), cmp.Or(data, "/var/lib/etcd")
	c.etcd, c.machines = local, s.listMachines(keys)
	forbidEmptyStart(local, c.cluster["apiVersion"])
	return c, nil
}

// findEndpoint returns the address and port of a node's API server, or "". A stopped API server has no pod, so that of
// another node stands in.
func (s *State) findEndpoint(keys Keys, node string) string {
	for _, name := range slices.Concat([]string{APIServerPods + node}, slices.Sorted(maps.Keys(s.system))) {
		if !strings.HasPrefix(name, APIServerPods) {
			continue
		}
		meta, _ := ReadMetadata(s.object(keys, name)) // empty on error
		if endpoint := meta.Annotations[apiServerAnnotation]; endpoint != "" {
			return endpoint
		}
	}
	return ""
}

// forbidEmptyStart makes etcd exit unless it has data. If an empty control plane served with the old CA, the workers
// would connect to it and end all their pods.
func forbidEmptyStart(etcd map[string]any, apiVersion any) {
	const flag, value = "initial-cluster-state", "existing"
	if named, ok := etcd["extraArgs"].(map[string]any); ok {
		named[flag] = value
	} else if apiVersion == "kubeadm.k8s.io/v1beta3" {
		etcd["extraArgs"] = map[string]any{flag: value}
	} else {
		list, _ := etcd["extraArgs"].([]any)
		etcd["extraArgs"] = append(slices.DeleteFunc(list, func(arg any) bool {
			named, _ := arg.(map[string]any)
			return named["name"] == flag
		}), map[string]any{"name": flag, "value": value})
	}
}

// ForNode returns the file with which kubeadm init writes the certificates, kubeconfigs and manifests of a node and
// starts its kubelet. It skips every phase that needs an API server. The data dir is that of the member, which can
// differ from the stored setting.
func (c *KubeadmConfig) ForNode(name, peerURL, dataDir string) ([]byte, error) {
	peer, err := url.Parse(peerURL)
	if err != nil || net.ParseIP(peer.Hostname()) == nil {
		return nil, fmt.Errorf("peer_url %s of member %s: kubeadm needs an IP address", peerURL, name)
	}
	c.etcd["dataDir"] = cmp.Or(dataDir, c.DataDir)

	_, portText, _ := net.SplitHostPort(c.apiServer(name))
	port, _ := strconv.Atoi(portText)
	node := map[string]any{
		"apiVersion": c.cluster["apiVersion"], "kind": "InitConfiguration",
		"nodeRegistration": map[string]any{"name": name},
		"localAPIEndpoint": map[string]any{"advertiseAddress": peer.Hostname(), "bindPort": cmp.Or(port, 6443)},
		"skipPhases": []string{"wait-control-plane", "upload-config", "upload-certs", "mark-control-plane",
			"bootstrap-token", "addon", "show-join-command"},
	}
	text := []byte("# Written by requorum from a backup. Read it before kubeadm does: it names images and their flags.\n")
	for _, document := range []map[string]any{node, c.cluster, c.kubelet} {
		encoded, err := yaml.Marshal(document)
		if err != nil {
			return nil, err
		}
		if document != nil {
			text = append(append(text, encoded...), "---\n"...)
		}
	}
	return text[:len(text)-len("---\n")], nil
}
