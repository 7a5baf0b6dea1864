package restore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

// A timingOutHost fails after the time for which SSH waits.
type timingOutHost struct{ hostapi.Host }

func (timingOutHost) Inspect(context.Context, hostapi.InspectRequest) (hostapi.State, error) {
	time.Sleep(10 * time.Second)
	return hostapi.State{}, context.DeadlineExceeded
}

func TestSilentHostsAndMembersAreAskedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, membersAsked := time.Now(), false
		fl := &fleet{call: &call{Options: &Options{
			Members: []hostapi.Placed{
				{Name: "m1", On: timingOutHost{}}, {Name: "m2", On: timingOutHost{}},
			},
			Connect: func([]string) (*etcd.Client, error) {
				membersAsked = true
				return nil, errors.New("no network")
			},
		}}}
		if _, err := fl.latest(t.Context()); err == nil || !membersAsked || time.Since(begun) != 10*time.Second {
			t.Errorf("after %s, the error is %v; the members were asked meanwhile: %t", time.Since(begun), err, membersAsked)
		}
	})
}

// Over a slow link, a member that may have data must get its time to answer.
func TestHostDelay(t *testing.T) {
	runs := []hostapi.Process{{PID: 1}}
	joining := hostapi.State{Running: runs, Exists: true, WaitsToJoin: true}
	for name, test := range map[string]struct {
		other   hostapi.State
		isShort bool
	}{
		"stopped":               {hostapi.State{}, true},
		"joins too":             {joining, true},
		"has its data":          {hostapi.State{Running: runs, Exists: true, LastWrite: time.Now()}, false},
		"its files are deleted": {hostapi.State{Running: runs}, false},
		"its log is deleted":    {hostapi.State{Running: runs, Exists: true, Listed: []hostapi.ListedMember{{}}}, false},
	} {
		o := &observation{states: map[string]hostapi.State{"a": joining, "b": test.other}}
		if delay := o.hostDelay(); (delay < time.Second) != test.isShort {
			t.Errorf("the other member: %s: the delay is %s", name, delay)
		}
	}
}

// The client URL http://0.0.0.0:2379 leads to the member on the machine that asks.
func TestAnswerOfAnotherMember(t *testing.T) {
	const url = "http://0.0.0.0:2379"
	o := &observation{states: map[string]hostapi.State{"m1": {}, "m2": {Active: true}}, healthy: []string{url}}
	o.here.Members = []diagnosis.ObservedMember{{Name: "m2", Endpoint: url, Healthy: true, Answered: true}}
	for name, want := range map[string]diagnosis.Answer{"m1": diagnosis.Closed, "m2": diagnosis.Serves} {
		if got := o.describeMember(hostapi.Placed{Name: name, ClientURL: url}).Answer; got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
