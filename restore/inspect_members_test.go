package restore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
)

// A timingOutHost fails after the time for which SSH waits.
type timingOutHost struct{ Host }

func (timingOutHost) Inspect(context.Context, InspectRequest) (State, error) {
	time.Sleep(10 * time.Second)
	return State{}, context.DeadlineExceeded
}

func TestSilentHostsAndMembersAreAskedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, membersAsked := time.Now(), false
		fl := &fleet{call: &call{Options: &Options{
			Members: []Placed{
				{Member: Member{Name: "m1"}, On: timingOutHost{}}, {Member: Member{Name: "m2"}, On: timingOutHost{}},
			},
			Connect: func([]string) (*cluster.Client, error) {
				membersAsked = true
				return nil, errors.New("no network")
			},
		}}}
		if _, err := fl.latest(t.Context()); err == nil || !membersAsked || time.Since(begun) != 10*time.Second {
			t.Errorf("after %s, the error is %v; the members were asked meanwhile: %t", time.Since(begun), err, membersAsked)
		}
	})
}
