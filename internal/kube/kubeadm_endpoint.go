package kube

import (
	"cmp"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A Machine is a node of a control plane.
type Machine struct{ Name, Address string }

// An Endpoint is where kubelets and kubeconfigs reach the API servers, as host:port.
type Endpoint struct {
	Stored string `json:"stored,omitempty"` // in the backup; "" if it is unknown
	// New replaces Stored if that has led to a machine which the control plane no longer has. Otherwise it is "".
	New string `json:"new,omitempty"`
}

// Rewrite returns a kubeconfig or a ClusterConfiguration with the new endpoint in the place of the stored one.
func (e Endpoint) Rewrite(text string) string {
	if e.New == "" {
		return text
	}
	host := e.Stored[:max(0, strings.LastIndexByte(e.Stored, ':'))]
	named := regexp.MustCompile(`(?m)(server: https://|controlPlaneEndpoint: ["']?)` + regexp.QuoteMeta(host) +
		`(?::\d+)?(["']?)$`)
	return named.ReplaceAllString(text, "${1}"+e.New+"${2}")
}

const (
	defaultAPIPort = "6443"
	endpointKey    = "controlPlaneEndpoint"
)

// PlaceOn sets c.Endpoint for the machines that the control plane has now. An endpoint that was the name or the address
// of a lost machine moves to the first of them, also in the result of [KubeadmConfig.ForNode].
func (c *KubeadmConfig) PlaceOn(machines []Machine) {
	configured, _ := c.cluster[endpointKey].(string)
	apiServer := c.apiServer("")
	stored := &url.URL{Host: cmp.Or(configured, apiServer)}
	if stored.Host == "" {
		return
	}
	bindPort := cmp.Or((&url.URL{Host: apiServer}).Port(), defaultAPIPort)
	c.Endpoint = Endpoint{Stored: net.JoinHostPort(stored.Hostname(), cmp.Or(stored.Port(), bindPort))}

	isThere := func(m Machine) bool { return m.Name == stored.Hostname() || m.Address == stored.Hostname() }
	if len(machines) == 0 || slices.ContainsFunc(machines, isThere) || !slices.ContainsFunc(c.machines, isThere) {
		return
	}
	c.Endpoint.New = net.JoinHostPort(machines[0].Address, bindPort)
	if configured != "" {
		c.cluster[endpointKey] = c.Endpoint.New
	}
}

// listMachines returns the nodes that have a pod of etcd or of an API server. A node can occur twice.
func (s *State) listMachines(keys Keys) (machines []Machine) {
	for _, name := range slices.Sorted(maps.Keys(s.system)) {
		node, isAPIServer := strings.CutPrefix(name, APIServerPods)
		node, isEtcd := strings.CutPrefix(node, systemPods+"etcd-")
		if !isAPIServer && !isEtcd {
			continue
		}

		meta, _ := ReadMetadata(s.object(keys, name)) // empty on error
		address := cmp.Or(meta.Annotations[etcdAnnotation], "https://"+meta.Annotations[apiServerAnnotation])
		if u, err := url.Parse(address); err == nil && u.Hostname() != "" {
			machines = append(machines, Machine{Name: node, Address: u.Hostname()})
		}
	}
	return machines
}

// The annotations in which kubeadm notes the addresses of its static pods.
const (
	apiServerAnnotation = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"
	etcdAnnotation      = "kubeadm.kubernetes.io/etcd.advertise-client-urls"
)
