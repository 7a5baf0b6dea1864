package demo

import (
	"fmt"
	"math/rand/v2"
	"net"
)

const (
	firstPort = 10_000
	lastPort  = 19_999
)

// freeURLs returns http URLs with n different free ports of 127.0.0.1. The ports are below the range that systems use
// for outgoing connections and for automatic ports. So no other program gets such a port by chance while its member is
// stopped.
func freeURLs(n int) ([]string, error) {
	var urls []string
	var open []net.Listener
	defer func() {
		for _, l := range open {
			_ = l.Close()
		}
	}()
	for range 1000 {
		if len(urls) == n {
			return urls, nil
		}
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", firstPort+rand.IntN(lastPort-firstPort+1)))
		if err != nil {
			continue // the port is in use
		}
		open = append(open, l)
		urls = append(urls, "http://"+l.Addr().String())
	}
	return nil, fmt.Errorf("find %d free ports: none between %d and %d can be listened on at 127.0.0.1",
		n, firstPort, lastPort)
}
