package kubernetes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/storage/catalog"
)

// recently is the largest age of a lease's renewal, compared with the newest renewal of all leases, at which the holder
// counts as active. By default, nodes renew every 10 seconds and leaders every 2. Verify does not wait for other
// holders, such as a node that was down.
const recently = 5 * time.Minute

// heartbeats is the namespace of the leases that nodes renew.
const heartbeats = "kube-node-lease/"

// controllers are the leases of the programs without which a control plane does nothing.
var controllers = []string{"kube-system/kube-controller-manager", "kube-system/kube-scheduler"}

// state is the part of a control plane that is stored in a key space.
type state struct {
	servers map[string]*mvccpb.KeyValue // registered API servers by their address
	leases  map[string]lease            // Lease objects by namespace/name
}

// lease is one Lease object.
type lease struct {
	key, name string
	mod       int64
	machine   string // which alone can renew it, or ""
	spec
	err error // why the rest is not known
}

// node reports whether it is the heartbeat of a node.
func (l lease) node() bool { return strings.HasPrefix(l.name, heartbeats) }

// identity reports whether l is the identity lease of an API server, whose name follows from the name of its host.
func (l lease) identity() bool {
	return strings.HasPrefix(l.name, "kube-system/apiserver-") ||
		strings.HasPrefix(l.name, "kube-system/kube-apiserver-")
}

// isHeld reports whether the lease names a holder.
func (l lease) isHeld() bool { return l.err == nil && l.Holder != "" && !l.Renewed.IsZero() }

// host returns the host of the lease's holder. Leaders append their own ID to the name of the host.
func (l lease) host() string {
	host, _, _ := strings.Cut(l.Holder, "_")
	return host
}

// sorted returns the leases in the order of their names.
func (s state) sorted() []lease {
	all := make([]lease, 0, len(s.leases))
	for _, name := range slices.Sorted(maps.Keys(s.leases)) {
		all = append(all, s.leases[name])
	}
	return all
}

// newest returns the time of the newest renewal. If the clock of one host is ahead, all other holders would seem
// inactive. So a renewal counts only if another host has renewed a lease less than recently before it. If there is no
// such renewal, newest returns the newest of all.
func (s state) newest() time.Time {
	var held []lease
	for _, l := range s.leases {
		if l.isHeld() {
			held = append(held, l)
		}
	}
	slices.SortFunc(held, func(a, b lease) int { return b.Renewed.Compare(a.Renewed) })
	for i, l := range held {
		for _, other := range held[i+1:] {
			if l.Renewed.Sub(other.Renewed) > recently {
				break
			}
			if other.host() != l.host() {
				return l.Renewed
			}
		}
	}
	if len(held) == 0 {
		return time.Time{}
	}
	return held[0].Renewed
}

// expected are the API servers and the holders that must be back after a restore.
type expected struct {
	Servers map[string]int64 `json:"api_servers"` // address → mod revision
	// by namespace/name: those that were being renewed, and those that cannot be read
	Leases map[string]knownLease `json:"leases"`
}

// knownLease is the earlier state of a lease.
type knownLease struct {
	Mod     int64     `json:"mod_revision"`
	Holder  string    `json:"holder,omitempty"`
	Renewed time.Time `json:"renewed,omitzero"`
	Unread  string    `json:"unread,omitempty"` // why the rest is not known
}

func (s state) expected() expected {
	e := expected{Servers: map[string]int64{}, Leases: map[string]knownLease{}}
	for address, k := range s.servers {
		e.Servers[address] = k.ModRevision
	}
	newest := s.newest()
	for name, l := range s.leases {
		switch {
		case l.err != nil:
			e.Leases[name] = knownLease{Mod: l.mod, Unread: l.err.Error()}
		case l.isHeld() && newest.Sub(l.Renewed) <= recently:
			e.Leases[name] = knownLease{Mod: l.mod, Holder: l.Holder, Renewed: l.Renewed}
		}
	}
	return e
}

// facts describe a control plane in a backup.
type facts struct {
	Servers   []string       `json:"api_servers"` // addresses
	Leases    []leaseFact    `json:"leases"`      // but for nodes' heartbeats
	Truncated int            `json:"truncated,omitempty"`
	Nodes     nodeFacts      `json:"nodes"`
	Unread    map[string]int `json:"unreadable,omitempty"` // why → how many
}

type leaseFact struct {
	Name    string    `json:"name"`
	Holder  string    `json:"holder"`
	Seconds int64     `json:"seconds"`
	Renewed time.Time `json:"renewed,omitzero"`
	Silent  bool      `json:"silent,omitempty"` // it was not being renewed, so Verify does not wait for it
}

type nodeFacts struct {
	Count  int      `json:"count"`
	Names  []string `json:"names,omitempty"`
	Silent []string `json:"silent,omitempty"` // the first of those that were not being renewed
}

// listedLeases is how many leases, and silent nodes, facts list one by one.
const listedLeases = 100

func (s state) facts() facts {
	f := facts{Servers: slices.Sorted(maps.Keys(s.servers)), Leases: []leaseFact{}, Unread: map[string]int{}}
	if f.Servers == nil {
		f.Servers = []string{}
	}
	expected := s.expected()
	for _, l := range s.sorted() {
		_, active := expected.Leases[l.name]
		switch {
		case l.err != nil:
			f.Unread[l.err.Error()]++
		case l.node():
			f.Nodes.Count++
			f.Nodes.Names = append(f.Nodes.Names, strings.TrimPrefix(l.name, heartbeats))
			if !active && len(f.Nodes.Silent) < listedLeases {
				f.Nodes.Silent = append(f.Nodes.Silent, strings.TrimPrefix(l.name, heartbeats))
			}
		case len(f.Leases) == listedLeases:
			f.Truncated++
		default:
			f.Leases = append(f.Leases, leaseFact{Name: l.name, Holder: l.Holder, Seconds: l.Seconds,
				Renewed: l.Renewed, Silent: !active})
		}
	}
	return f
}

// describe returns a summary of the API servers and holders.
func (s state) describe() string {
	nodes, leases, unread := 0, 0, 0
	for name, k := range s.expected().Leases {
		switch {
		case k.Unread != "":
			unread++
		case s.leases[name].node():
			nodes++
		default:
			leases++
		}
	}
	text := fmt.Sprintf("in the backup %s, %s being renewed and %s", catalog.Count(len(s.servers), "API server"),
		catalog.Count(leases, "lease"), catalog.Count(nodes, "node"))
	if unread > 0 {
		text += ", and " + catalog.Count(unread, "lease") + " that cannot be read"
	}
	return text
}
