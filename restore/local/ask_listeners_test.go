package local

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/requorum/requorum/restore/machine"
)

// An etcd that has had no quorum since its start is silent at each of its addresses.
func TestListenersAreAskedTogether(t *testing.T) {
	var urls []string
	var listeners []*net.TCPListener
	for range 2 {
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		_ = l.SetDeadline(time.Now().Add(time.Minute))
		urls, listeners = append(urls, "http://"+l.Addr().String()), append(listeners, l)
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	asking.Go(func() { askAtEach(ctx, urls, machine.Account{}, nil) })
	var conns []net.Conn
	for _, l := range listeners {
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conns = append(conns, conn)
	}
	_ = conns[0].SetDeadline(time.Now().Add(50 * time.Millisecond))
	if _, err := io.ReadAll(conns[0]); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the first address was given up before the second was asked: %v", err)
	}
}
