package cluster

import (
	"context"
	"net/url"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// suspectAfter is the time without an answer at etcd's client port, after which the other ports of a machine are tried.
const suspectAfter = 500 * time.Millisecond

// AskAhead connects to the members on other machines and to the nodes of the scopes, all at the same time. It has no
// result: [timeout.Memory] remembers what does not answer, so that later questions do not wait one after the other.
func (ms machines) AskAhead(ctx context.Context) {
	var asking sync.WaitGroup
	defer asking.Wait()
	for _, m := range ms.Members {
		if host, isRemote := m.On.(remoteHost); isRemote {
			asking.Go(func() { askMachineAhead(ctx, m.Member, host) })
		}
	}
	for _, scope := range ms.Scopes {
		for _, node := range scope.REST {
			asking.Go(func() { probePort(ctx, node) })
		}
	}
}

// A remoteHost is reached by a login, which Check tries without leaving anything there.
type remoteHost interface {
	Check(context.Context) error
}

// askMachineAhead spares a machine that answers the login, and the lines that unused connections leave in its logs.
func askMachineAhead(ctx context.Context, m hostapi.Member, host remoteHost) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ended := make(chan struct{})
	asking.Go(func() {
		defer close(ended)
		probePort(ctx, m.ClientURL)
	})
	select {
	case <-ended:
	case <-time.After(suspectAfter):
		for _, u := range urlsOf(m) {
			asking.Go(func() { probePort(ctx, u.String()) })
		}
		_ = host.Check(ctx) // the next login reports the error
	}
}

// probePort opens a connection to the port of a URL, and closes it.
func probePort(ctx context.Context, raw string) {
	u, err := url.Parse(raw)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, goneTimeout)
	defer cancel()
	if conn, err := timeout.Dial(ctx, u.Host); err == nil {
		_ = conn.Close() // nothing was sent
	}
}
