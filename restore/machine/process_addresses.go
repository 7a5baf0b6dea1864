package machine

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// hostPort returns the addresses and the port on which a URL's server listens. No addresses means any.
func hostPort(ctx context.Context, raw string) (addrs []net.IP, port int, err error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, 0, err
	}
	if port, err = strconv.Atoi(u.Port()); err != nil {
		return nil, 0, fmt.Errorf("%s has no port", raw)
	}
	return OwnAddresses(LookUp(ctx, u.Hostname())), port, nil // none: known elsewhere only, or translated
}

// LookUp returns the addresses of a host, or none if they are unknown.
func LookUp(ctx context.Context, host string) []net.IP {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	found, _ := net.DefaultResolver.LookupIP(ctx, "ip", host)
	return found
}

// OwnAddresses returns those of the addresses that this machine has.
func OwnAddresses(all []net.IP) (own []net.IP) {
	mine, _ := net.InterfaceAddrs()
	for _, a := range all {
		if a.IsLoopback() || slices.ContainsFunc(mine, func(m net.Addr) bool {
			n, ok := m.(*net.IPNet)
			return ok && n.IP.Equal(a)
		}) {
			own = append(own, a)
		}
	}
	return own
}
