package restore

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// beaten is a host whose lock another holds, or no one.
type beaten struct {
	Host
	lock *Lock
}

func (b beaten) Apply(context.Context, ApplyRequest) error {
	return &HostError{Code: HostLocked, Lock: b.lock}
}

// At a run's end members give their locks back one after the other: this is not a takeover of the run.
func TestBeat(t *testing.T) {
	for _, c := range []struct {
		name string
		lock *Lock
	}{{"given back", nil}, {"taken over", &Lock{Run: "another"}}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancelCause(t.Context())
				x := &execution{parts: newRestoration(&Options{Members: []Placed{{On: beaten{lock: c.lock}}}}).parts,
					plan: &Plan{}}
				ended := make(chan struct{})
				go func() {
					x.renewLocks(ctx, cancel)
					close(ended)
				}()
				time.Sleep(3 * Beat)
				if over := ctx.Err() != nil; over != (c.lock != nil) {
					t.Errorf("the run was cancelled: %v (%v)", over, context.Cause(ctx))
				}
				cancel(nil)
				<-ended
			})
		})
	}
}
