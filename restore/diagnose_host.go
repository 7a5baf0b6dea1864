package restore

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/sys/patience"
)

// errSlowHost means that a diagnosis has not waited for a host any longer.
var errSlowHost = errors.New("its host has not answered in time")

// A limitedHost cannot use up the time of a diagnosis, so that the other disks are still read.
type limitedHost struct {
	Host
	isSlow atomic.Bool
}

func limitHosts(members []Placed) []Placed {
	members = slices.Clone(members)
	for i, m := range members {
		members[i].On = &limitedHost{Host: m.On}
	}
	return members
}

// Inspect takes at most two thirds of the time that ctx has left. A host that has needed more is not asked again.
func (h *limitedHost) Inspect(ctx context.Context, req InspectRequest) (State, error) {
	if h.isSlow.Load() {
		return State{}, errSlowHost
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = patience.Limit(ctx, time.Until(deadline)/3*2, errSlowHost)
		defer cancel()
	}
	state, err := h.Host.Inspect(ctx, req)
	if err != nil && errors.Is(context.Cause(ctx), errSlowHost) {
		h.isSlow.Store(true)
		return State{}, errSlowHost
	}
	return state, err
}
