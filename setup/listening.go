package setup

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/requorum/requorum/restore/local"
)

// lookupTimeout limits the search for the addresses of one server.
const lookupTimeout = 2 * time.Second

// findListeningURL returns a URL at which a server on this machine listens, if it advertises only loopback addresses
// at which it does not: localhost, or a name that /etc/hosts gives 127.0.1.1. Otherwise it returns "".
func findListeningURL(ctx context.Context, s local.Server) string {
	if s.Flags == nil || isContainer(s) || len(s.Flags.ListenClient) == 0 {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	var advertised []netip.Addr
	for _, u := range clientURLs(s) {
		addresses := resolveURL(ctx, u)
		if len(addresses) == 0 || slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !a.IsLoopback() }) {
			return ""
		}
		advertised = append(advertised, addresses...)
	}

	found := ""
	for _, u := range slices.Backward(s.Flags.ListenClient) {
		for _, address := range resolveURL(ctx, u) {
			if address.IsUnspecified() || slices.Contains(advertised, address) {
				return ""
			}
			if found == "" || !address.IsLoopback() { // other machines can use it, too
				found = u
			}
		}
	}
	return found
}

// resolveURL returns the addresses of the host in an HTTP URL, or none if they are unknown.
func resolveURL(ctx context.Context, raw string) []netip.Addr {
	u, err := url.Parse(raw)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" {
		return nil
	}
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", u.Hostname())
	for i, a := range addresses {
		addresses[i] = a.Unmap()
	}
	return addresses
}
