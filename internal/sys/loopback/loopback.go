// Package loopback recognises addresses that lead to the machine that uses them.
package loopback

import (
	"net"
	"net/url"
)

// Host reports whether a host name or an IP address means this machine. It looks up no name.
func Host(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// URL reports whether a URL leads to the machine that uses it.
func URL(raw string) bool {
	u, err := url.Parse(raw)
	return err == nil && Host(u.Hostname())
}
