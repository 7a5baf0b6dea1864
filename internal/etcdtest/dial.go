package etcdtest

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc/test/bufconn"
)

var dialing sync.Mutex

// DialInMemory connects to a server that a test runs under synctest. Calls take turns, because each one starts timers
// that fire at once, and the race detector of Go 1.26 crashes if two goroutines of a bubble do that together.
func DialInMemory(ctx context.Context, l *bufconn.Listener) (net.Conn, error) {
	dialing.Lock()
	defer dialing.Unlock()
	return l.DialContext(ctx)
}
