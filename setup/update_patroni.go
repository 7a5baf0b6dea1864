package setup

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/setting"
)

// findScopes returns the scopes in which nodes have registered.
func (o updateOptions) findScopes(ctx context.Context, client *etcd.Client) ([]foundScope, error) {
	kubernetes := first(o.Cluster.KubernetesPrefixes())
	if kubernetes != "" {
		kubernetes = strings.TrimSuffix(kubernetes, "/") + "/"
	}
	keys, err := readAgentKeys(ctx, client, kubernetes)
	if err != nil {
		return nil, err
	}
	return findScopes(ctx, keys)
}

// updateScopes adds the scopes and nodes that have registered. A node that is not registered may be the stopped
// primary, so it is removed only together with the member on its machine, or if the operator names it.
func (u *Update) updateScopes(o updateOptions, found []foundScope, gone []config.Member,
	isSame func(a, b string) bool) error {
	found = slices.Clone(found)
	for i, a := range o.Cluster.Agents {
		if a.Patroni == nil {
			continue
		}
		var registered []string
		if at := slices.IndexFunc(found, func(s foundScope) bool { return s.key() == a.Patroni.Name() }); at >= 0 {
			registered = found[at].rest
			found = slices.Delete(found, at, at+1)
		}
		was := setting.Texts(a.Patroni.REST)
		if len(was) == 0 { // its nodes are found in each backup
			continue
		}
		var now []string
		for _, node := range was {
			isRegistered := slices.ContainsFunc(registered, func(r string) bool { return isSame(r, node) })
			switch isForgotten := slices.Contains(o.Forget, node); {
			case isRegistered && isForgotten:
				return fmt.Errorf("--forget %s: that node is registered in %s", node, a.Patroni.Scope)
			case isRegistered:
				now = append(now, node)
			case !isForgotten && !isOnMachineOf(gone, node):
				now = append(now, node)
				u.Notes = append(u.Notes, fmt.Sprintf("the node %s of %s is not registered now, and stays; if it is gone for "+
					"ever, add --forget %[1]s", node, a.Patroni.Scope))
			}
		}
		for _, r := range registered {
			if !slices.ContainsFunc(now, func(node string) bool { return isSame(r, node) }) {
				now = append(now, r)
			}
		}
		u.addList("node of "+a.Patroni.Scope, was, now)
		u.edit.SetREST(i, was, now)
	}
	for _, s := range found {
		u.Changes = append(u.Changes, Change{What: "Patroni scope " + message.SafeLine(s.key()),
			Now: message.SafeLine(strings.Join(s.rest, ", "))})
		u.edit.AddAgent(s.entry())
	}
	return nil
}

func (s foundScope) key() string { return path.Join("/", s.namespace, s.name) }

// isOnMachineOf reports whether a URL has the host of one of the members. On loopback, all have the same host.
func isOnMachineOf(members []config.Member, address string) bool {
	host := cluster.SSHHost("", []string{address})
	return !network.IsLoopbackURL(address) && slices.ContainsFunc(members, func(m config.Member) bool {
		return host == cluster.SSHHost("", []string{string(m.PeerURL)}) ||
			host == cluster.SSHHost("", []string{string(m.ClientURL)})
	})
}

// isSameAddress reports whether two URLs lead to one port of one machine.
func isSameAddress(ctx context.Context, a, b string) bool {
	ua, errA := url.Parse(a)
	ub, errB := url.Parse(b)
	if a == b || errA != nil || errB != nil || ua.Scheme != ub.Scheme || ua.Port() != ub.Port() {
		return a == b
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	ipsA, _ := net.DefaultResolver.LookupHost(ctx, ua.Hostname()) // a name without an address is like no other
	ipsB, _ := net.DefaultResolver.LookupHost(ctx, ub.Hostname())
	return shareElement(ipsA, ipsB)
}
