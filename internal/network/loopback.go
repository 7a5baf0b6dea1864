package network

import (
	"net"
	"net/url"
	"os"
	"slices"
)

// The code in loopback*.go recognises addresses that lead to the machine that uses them.

// IsLoopbackHost reports whether a host name or an IP address means this machine. It looks up no name.
func IsLoopbackHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// IsLoopbackURL reports whether a URL leads to the machine that uses it.
func IsLoopbackURL(raw string) bool {
	u, err := url.Parse(raw)
	return err == nil && IsLoopbackHost(u.Hostname())
}

// IsUnspecifiedURL reports whether a URL has the host 0.0.0.0 or [::]. A server can listen there, but the URL leads
// each client to its own machine.
func IsUnspecifiedURL(raw string) bool {
	u, err := url.Parse(raw)
	return err == nil && net.ParseIP(u.Hostname()).IsUnspecified()
}

// IsOwnAddress reports whether a text is an IP address of this machine. It is false if the addresses cannot be read.
func IsOwnAddress(ip string) bool {
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(net.ParseIP(ip))
	})
}

// IsThisMachine reports whether a host name or an IP address is known to lead to this machine. It looks up no name.
func IsThisMachine(host string) bool {
	if ip := net.ParseIP(host); ip != nil {
		return ip.IsLoopback() || ip.IsUnspecified() || IsOwnAddress(host)
	}
	own, err := os.Hostname()
	return IsLoopbackHost(host) || err == nil && host == own
}
