package capture

import "sync/atomic"

// maxSlowProbes is how many probes in a row may time out while the watch delivers. After that, the member lags.
const maxSlowProbes = 5

// watchHealth distinguishes a busy member from one that is cut off. Both respond to probes late, but only a
// busy member still sends events. To end its watch would leave the newest writes unreceived, just when the cluster is
// in trouble.
type watchHealth struct {
	hasEvents  atomic.Bool // since the last probe has ended
	slowProbes int
}

// noteEvents records a response of the watch. It may be called at the same time as the other methods.
func (h *watchHealth) noteEvents(count int) {
	if count > 0 {
		h.hasEvents.Store(true)
	}
}

// noteResponse records a probe that got its response in time.
func (h *watchHealth) noteResponse() {
	h.hasEvents.Store(false)
	h.slowProbes = 0
}

// excusesSlowProbe records a probe that has timed out, and reports whether the watch is still worth keeping.
func (h *watchHealth) excusesSlowProbe() bool {
	h.slowProbes++
	return h.hasEvents.Swap(false) && h.slowProbes <= maxSlowProbes
}
