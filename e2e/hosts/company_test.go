package hosts

import (
	"strings"
	"testing"
)

// This file has what a company adds to an installation: a directory of users, and a proxy.

// withDirectory returns a system that can also have users outside of /etc/passwd.
func withDirectory(system func(testing.TB) string) func(testing.TB) string {
	return func(t testing.TB) string {
		own := strings.TrimSuffix(system(t), debianRoot(t))
		return own + debianWith(t, "debian-extrausers-1", "libnss-extrausers")
	}
}

// moveAnnToDirectory is a script for a system of [withDirectory]. Afterwards only NSS knows ann.
const moveAnnToDirectory = `for list in passwd group shadow; do
  grep ^ann: /etc/$list >/var/lib/extrausers/$list
  sed -i /^ann:/d /etc/$list
  sed -i "s/^$list:.*/$list: files extrausers/" /etc/nsswitch.conf
done
id ann`

const (
	exportProxy   = "export HTTPS_PROXY=http://USER:PASSWORD@proxy.example:3128"
	proxyPassword = "proxy-secret"
)

// hideBucket starts a machine with a proxy that asks for a password, and closes every other way to the bucket. It
// returns the line that replaces [exportProxy], for a bucket without TLS.
func (l *life) hideBucket() (export string) {
	proxy := l.debian(l.t, debianWith(l.t, "debian-tinyproxy-1", "tinyproxy-bin"), 21)
	l.hosts = l.hosts[:len(l.hosts)-1] // it has no member
	proxy.file(l.t, "/etc/proxy.conf", "Port 3128\nTimeout 600\nLogLevel Error\nBasicAuth ann "+proxyPassword+"\n", 0o600)
	boot(l.t, proxy)
	l.shell("systemd-run tinyproxy -d -c /etc/proxy.conf", proxy)
	until(l.t, "the proxy", func() bool {
		conn, err := l.dial(l.t.Context(), proxy.addr+":3128")
		return err == nil && conn.Close() == nil
	})

	for _, h := range l.all { // the rule outlives a new installation
		ip(l.t, "-n", h.ns, "rule", "add", "to", deskAddr, "prohibit")
	}
	return "export HTTP_PROXY=http://ann:" + proxyPassword + "@" + proxy.addr + ":3128"
}
