package machine

import (
	"net"
	"os"
	"slices"
	"testing"
)

// Every listener is found, at its address and as a socket of its process. A socket that is only connected is not.
func TestListeners(t *testing.T) {
	var opened []net.Listener
	for _, at := range []struct{ network, address string }{{"tcp4", "127.0.0.1:0"}, {"tcp4", "0.0.0.0:0"},
		{"tcp", "[::]:0"}, {"tcp6", "[::1]:0"}} {
		l, err := net.Listen(at.network, at.address)
		if err != nil {
			if at.network == "tcp6" { // this machine has no IPv6
				continue
			}
			t.Fatal(err)
		}
		defer l.Close()
		opened = append(opened, l)
	}
	for range 300 { // more than fit into one read
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		opened = append(opened, l)
	}
	client, err := net.Dial("tcp", opened[0].Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	all, err := listeners()
	if err != nil {
		t.Fatal(err)
	}
	isOpen := map[string]bool{}
	OpenFiles(os.Getpid(), func(_, target string) bool {
		isOpen[target] = true
		return false
	})
	for _, l := range opened {
		own := l.Addr().(*net.TCPAddr)
		if !slices.ContainsFunc(all, func(f listener) bool {
			return f.port == own.Port && f.ip.Equal(own.IP) && isOpen[f.socket]
		}) {
			t.Errorf("%s is not among %d listeners", own, len(all))
		}
	}
	if slices.ContainsFunc(all, func(f listener) bool { return f.port == client.LocalAddr().(*net.TCPAddr).Port }) {
		t.Errorf("%s, which is only connected, counts as a listener", client.LocalAddr())
	}
}
