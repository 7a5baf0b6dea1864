package hostapi

import "github.com/requorum/requorum/internal/kube"

// A NodeChange tells Kubernetes which machines its control plane has lost. A host applies it through its own API
// server, as kubeadm's administrator. It can be repeated.
type NodeChange struct {
	// Gone are Nodes that are deleted, as soon as they are not Ready.
	Gone []string `json:"gone,omitempty"`
	// Successors has the names of new Nodes, by those of the lost ones. Each new Node gets the role and the taints of the
	// lost one, which is then deleted, unless it is a successor too.
	Successors map[string]string `json:"successors,omitempty"`
	// Endpoint, if it has moved, is corrected in the ConfigMaps from which nodes join and kube-proxy starts.
	Endpoint kube.Endpoint `json:"endpoint,omitzero"`
}
