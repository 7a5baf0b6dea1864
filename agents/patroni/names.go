package patroni

import (
	"context"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"
)

// baseOf returns the base URL of a REST API of which a member registered a path, or "".
func baseOf(api string) string {
	if u, err := url.Parse(api); err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" {
		return u.Scheme + "://" + u.Host
	}
	return ""
}

// nameAgents returns the member names of the answers, by URL: as the agent reports it, or else by the address that the
// member registered. registered are base URLs by name.
func nameAgents(ctx context.Context, answers []answer, registered map[string]string) map[string]string {
	names := map[string]string{}
	taken := map[string]bool{}
	name := func(w answer, is string) { names[w.base], taken[is] = is, true }
	var left []answer
	for _, w := range answers {
		if w.err == nil && w.Patroni.Name != "" {
			name(w, w.Patroni.Name)
			continue
		}
		left = append(left, w)
	}
	for _, same := range []func(a, b string) bool{
		func(a, b string) bool { return a == b },
		func(a, b string) bool { return sameAddress(ctx, a, b) },
	} {
		left = slices.DeleteFunc(left, func(w answer) bool {
			for _, member := range slices.Sorted(maps.Keys(registered)) {
				if _, host, _ := strings.Cut(registered[member], "://"); !taken[member] && same(host, w.host) {
					name(w, member)
					return true
				}
			}
			return false
		})
	}
	return names
}

// unmatched returns the names of registered members to which no answer belongs. If an agent that answered has no name,
// the result is empty, because it may be any of them.
func unmatched(answers []answer, names, registered map[string]string) []string {
	is := map[string]bool{}
	for _, w := range answers {
		name := names[w.base]
		if name == "" && w.err == nil {
			return nil
		}
		is[name] = true
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(registered)), func(name string) bool { return is[name] })
}

// sameAddress reports whether two host:port name one place.
func sameAddress(ctx context.Context, a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	if errA != nil || errB != nil || portA != portB {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	ipsA, errA := net.DefaultResolver.LookupHost(ctx, hostA)
	ipsB, errB := net.DefaultResolver.LookupHost(ctx, hostB)
	isB := func(ip string) bool { return slices.Contains(ipsB, ip) }
	return errA == nil && errB == nil && slices.ContainsFunc(ipsA, isB)
}
