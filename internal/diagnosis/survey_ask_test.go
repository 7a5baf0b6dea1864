package diagnosis

import (
	"context"
	"net"
	"slices"
	"syscall"
	"testing"

	"github.com/requorum/requorum/internal/etcd"
)

// After new endpoints were discovered, the one that has just cost a whole timeout is not waited for again.
func TestUnresponsiveEndpointIsAskedOnce(t *testing.T) {
	const frozen = "127.0.0.1:2"
	endpoints := []string{"127.0.0.1:1", frozen, "127.0.0.1:3"}
	c, err := etcd.Dial(etcd.Options{Endpoints: endpoints, Dial: func(_ context.Context, addr string) (net.Conn, error) {
		if addr == frozen {
			t.Errorf("%s is asked again", addr)
		}
		return nil, syscall.ECONNREFUSED
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	earlier := Survey{Statuses: []etcd.MemberStatus{{Endpoint: frozen, Err: etcd.ErrUnreachable}},
		health: []etcd.MemberHealth{{Endpoint: frozen, Err: etcd.ErrUnreachable}}}
	var answers []Answer
	for i, m := range earlier.askAgain(t.Context(), c).Members {
		if answers = append(answers, m.Answer()); m.Endpoint != endpoints[i] {
			t.Errorf("member %d is at %s", i, m.Endpoint)
		}
	}
	if !slices.Equal(answers, []Answer{Closed, Silent, Closed}) {
		t.Errorf("the answers are %q", answers)
	}
}
