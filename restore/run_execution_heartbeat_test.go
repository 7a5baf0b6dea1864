package restore

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
)

// beaten is a host whose lock another holds, or no one.
type beaten struct {
	hostapi.Host
	lock *hostapi.Lock
}

func (b beaten) Apply(context.Context, hostapi.ApplyRequest) error {
	return &hostapi.HostError{Code: hostapi.HostLocked, Lock: b.lock}
}

// At a run's end members give their locks back one after the other: this is not a takeover of the run.
func TestBeat(t *testing.T) {
	for _, c := range []struct {
		name string
		lock *hostapi.Lock
	}{{"given back", nil}, {"taken over", &hostapi.Lock{Run: "another"}}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancelCause(t.Context())
				x := &execution{parts: restorationOf(&Options{Members: []hostapi.Placed{{On: beaten{lock: c.lock}}}}).parts,
					plan: &Plan{}}
				ended := make(chan struct{})
				go func() {
					x.renewLocks(ctx, cancel)
					close(ended)
				}()
				time.Sleep(3 * hostapi.Beat)
				if over := ctx.Err() != nil; over != (c.lock != nil) {
					t.Errorf("the run was cancelled: %v (%v)", over, context.Cause(ctx))
				}
				cancel(nil)
				<-ended
			})
		})
	}
}
