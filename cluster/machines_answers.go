package cluster

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// findAnswers returns what answers until the end of ctx on machines that are said to be gone, by their members. A
// closed port is an answer, unless the address also leads to a member that stays, as with forwarded ports.
func findAnswers(ctx context.Context, members []hostapi.Placed, gone []string) map[string]string {
	shared := map[string]bool{}
	for _, m := range members {
		for _, u := range urlsOf(m.Member) {
			shared[u.Hostname()] = shared[u.Hostname()] || !slices.Contains(gone, m.Name)
		}
	}
	answers := map[string]string{}
	var mu sync.Mutex
	add := func(name, answer string) {
		mu.Lock()
		defer mu.Unlock()
		answers[name] = max(answers[name], answer) // the same one in every call
	}
	var wg sync.WaitGroup
	for _, m := range members {
		if !slices.Contains(gone, m.Name) {
			continue
		}
		wg.Go(func() {
			if _, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member}); err == nil {
				add(m.Name, "requorum reaches its host")
			}
		})
		for _, u := range urlsOf(m.Member) {
			wg.Go(func() {
				conn, err := timeout.Dial(ctx, u.Host)
				if err == nil {
					_ = conn.Close()
					add(m.Name, "a program listens at "+u.Host)
				} else if errors.Is(err, syscall.ECONNREFUSED) && !shared[u.Hostname()] {
					add(m.Name, "a machine rejects connections to "+u.Host)
				}
			})
		}
	}
	wg.Wait()
	return answers
}

// describeAmbiguity returns why it is unknown which of the nodes with these URLs is on the machine of the member name,
// or "". Several can have its address, or one has an address that also leads to a member that stays.
func describeAmbiguity(members []hostapi.Placed, gone []string, name string, nodes []string) string {
	membersAt := map[string][]string{}
	for _, m := range members {
		for _, u := range urlsOf(m.Member) {
			membersAt[u.Hostname()] = append(membersAt[u.Hostname()], m.Name)
		}
	}
	var there []string
	staying := ""
	for _, node := range nodes {
		u, err := url.Parse(node)
		if err != nil || !slices.Contains(membersAt[u.Hostname()], name) {
			continue
		}
		there = append(there, node)
		for _, other := range membersAt[u.Hostname()] {
			if !slices.Contains(gone, other) {
				staying = other
			}
		}
	}
	switch {
	case len(there) > 1:
		return "the nodes " + strings.Join(there, " and ") + " have its address"
	case staying != "":
		return "the node " + there[0] + " has its address, which is also that of " + staying
	}
	return ""
}

// urlsOf returns the URLs of a member's etcd, and that of its host if it is reached by SSH.
func urlsOf(m hostapi.Member) (urls []*url.URL) {
	for _, raw := range []string{m.ClientURL, m.PeerURL, m.Host} {
		u, err := url.Parse(raw)
		if err != nil {
			continue
		}
		if u.Scheme == "ssh" && u.Port() == "" {
			u.Host = net.JoinHostPort(u.Hostname(), "22")
		}
		if u.Port() != "" {
			urls = append(urls, u)
		}
	}
	return urls
}
