package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/restore/ssh"
)

// This file finds the machines of a cluster's API servers: on the hosts of the members, and at the addresses under
// which API servers have registered.

// A controlPlane is the machines of the API servers.
type controlPlane []foundMachine

// A foundMachine has an API server of the cluster.
type foundMachine struct {
	host      string                 // as ssh://USER@HOST; empty for this machine
	manifests *kube.ControlPlaneHost // nil after a problem
	problem   error
	member    *foundMember // that runs on the machine, or nil
}

// files returns the files that the machines share.
func (p controlPlane) files() []string {
	for _, m := range p {
		if m.manifests != nil && len(m.manifests.Server.Files) > 0 {
			return m.manifests.Server.Files
		}
	}
	return nil
}

// isExternal reports whether the machines must be listed, because they are not those of a stacked etcd. Without any
// manifest, the API servers may run in another way, on machines that are none of the user's business.
func (p controlPlane) isExternal() bool {
	isApart := func(m foundMachine) bool { return m.member == nil || m.manifests != nil && !m.manifests.IsStacked }
	return len(p.files()) > 0 && slices.ContainsFunc(p, isApart)
}

// hosts returns the value of control_plane. This machine gets its address, so that the list is right on others, too.
func (p controlPlane) hosts(login func(address string) string) (hosts []string) {
	for _, m := range p {
		switch {
		case m.host != "":
			hosts = append(hosts, m.host)
		case network.IsOwnAddress(m.manifests.Server.Address) && !network.IsLoopbackHost(m.manifests.Server.Address):
			hosts = append(hosts, login(m.manifests.Server.Address))
		default:
			hosts = append(hosts, hostapi.HostLocal)
		}
	}
	return hosts
}

// A controlPlaneSearch finds the control plane of a cluster whose members were inspected.
type controlPlaneSearch struct {
	members    []foundMember
	registered []string // the addresses of the API servers
	hosts      *ssh.Hosts
	logins     func(address string) []string // returns the hosts to try for a machine without a member
	announce   func(addresses []string)      // can be nil
}

// readRegistered returns the addresses in the registrations of the API servers below a prefix.
func readRegistered(prefix string, registrations iter.Seq[*mvccpb.KeyValue]) (addresses []string) {
	for k := range registrations {
		address := strings.TrimPrefix(string(k.Key), prefix+kube.Registrations)
		if net.ParseIP(address) != nil && !network.IsLoopbackHost(address) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

func (s controlPlaneSearch) run(ctx context.Context) controlPlane {
	found := s.inspectKnown(ctx)
	var others []string
	for _, address := range s.registered {
		isThere := func(m foundMachine) bool { return m.manifests != nil && m.manifests.Server.Address == address }
		member := slices.IndexFunc(s.members, func(m foundMember) bool { return m.hasAddress(address) })
		switch {
		case slices.ContainsFunc(found, isThere), network.IsOwnAddress(address):
		case member < 0:
			others = append(others, address)
		case s.members[member].problem != nil && s.members[member].host != "":
			m := &s.members[member]
			found = append(found, foundMachine{host: m.host, problem: m.problem, member: m})
		}
	}
	if len(others) > 0 && s.announce != nil {
		s.announce(others)
	}
	machines := make(controlPlane, len(others))
	var all sync.WaitGroup
	for i, address := range others {
		all.Go(func() { machines[i] = s.logIn(ctx, address) })
	}
	all.Wait()
	return append(found, machines...)
}

// inspectKnown returns the API servers on this machine, and on the hosts of the members that were inspected.
func (s controlPlaneSearch) inspectKnown(ctx context.Context) controlPlane {
	var known controlPlane
	add := func(m foundMachine) {
		if !slices.ContainsFunc(known, func(k foundMachine) bool { return k.host == m.host }) {
			known = append(known, m)
		}
	}
	for i, m := range s.members {
		if m.flags != nil && m.problem == nil {
			add(foundMachine{host: m.host, member: &s.members[i]})
		}
	}
	add(foundMachine{})
	var all sync.WaitGroup
	for i := range known {
		all.Go(func() { known[i].manifests, known[i].problem = s.readManifests(ctx, known[i]) })
	}
	all.Wait()
	return slices.DeleteFunc(known, func(m foundMachine) bool { return !s.hasAPIServer(m) })
}

// hasAPIServer reports whether the API server on an inspected machine belongs to the cluster.
func (s controlPlaneSearch) hasAPIServer(m foundMachine) bool {
	if m.manifests == nil {
		return m.problem != nil && m.host != "" && slices.ContainsFunc(s.registered, m.member.hasAddress)
	}
	var all, own []string
	for _, member := range s.members {
		if all = append(all, member.ClientURLs...); member.flags != nil && member.host == m.host {
			own = append(own, member.ClientURLs...)
		}
	}

	isStacked := m.member != nil && m.member.service.Kind().Properties().HasControlPlane && m.manifests.IsStacked
	return m.manifests.Server.Uses(all, own) || slices.Contains(s.registered, m.manifests.Server.Address) || isStacked
}

// logIn inspects the machine of an API server that has no member.
func (s controlPlaneSearch) logIn(ctx context.Context, address string) foundMachine {
	var failed foundMachine
	for _, host := range s.logins(address) {
		m := foundMachine{host: host}
		if m.manifests, m.problem = s.readManifests(ctx, m); m.problem == nil {
			if m.manifests == nil {
				m.problem = errors.New("it has no manifest of kube-apiserver in " + kube.ManifestsDir)
			}
			return m
		}
		if failed.host == "" {
			failed = m
		}
		if !isKeptOut(m.problem) { // another user gets no answer either
			break
		}
	}
	return failed
}

// readManifests returns what the static pods of a machine are configured with, or nil if none is an API server.
func (s controlPlaneSearch) readManifests(ctx context.Context, m foundMachine) (*kube.ControlPlaneHost, error) {
	ctx, cancel := timeout.Limit(ctx, cluster.HostTimeout, fmt.Errorf("no answer for %s", cluster.HostTimeout))
	defer cancel()
	var host hostapi.Host = local.New(local.Options{})
	if m.host != "" {
		var err error
		if host, err = s.hosts.Host(m.host); err != nil {
			return nil, err
		}
	}
	request := hostapi.InspectRequest{ControlPlane: true}
	if m.member != nil {
		request.Member.Service.StaticPod = m.member.service.StaticPod
	}
	state, err := host.Inspect(ctx, request)
	return state.ControlPlane, err
}

// readOwnAPIServer returns the API server of this machine, or nil.
func readOwnAPIServer(ctx context.Context) *kube.APIServer {
	if manifests, _ := (controlPlaneSearch{}).readManifests(ctx, foundMachine{}); manifests != nil {
		return &manifests.Server
	}
	return nil
}

// hasAddress reports whether one of the member's URLs has an IP address.
func (m foundMember) hasAddress(address string) bool {
	return slices.ContainsFunc(slices.Concat(m.PeerURLs, m.ClientURLs), func(raw string) bool {
		u, err := url.Parse(raw)
		return err == nil && u.Hostname() == address
	})
}

// loginAt returns the host by which a user reaches an IP address.
func loginAt(user, address string) string { return cluster.SSHHost(user, urlsAt(address)) }

// urlsAt returns an IP address in the form of peer URLs.
func urlsAt(address string) []string { return []string{"https://" + net.JoinHostPort(address, "2380")} }

// describe returns the machines for the operator, with warnings.
func (p controlPlane) describe() (text string) {
	var names []string
	for _, m := range p {
		name := cmp.Or(strings.TrimPrefix(m.host, "ssh://"), "this machine")
		if m.problem == nil {
			names = append(names, name)
		} else if m.member == nil { // a member has its own warning
			text += fmt.Sprintf("\nwarning: cannot see how the API server at %s runs: %s", name, oneLine(m.problem))
		}
	}
	if p.isExternal() {
		text = "\nfound its API servers on " + strings.Join(names, ", ") + text
	}
	return text
}
