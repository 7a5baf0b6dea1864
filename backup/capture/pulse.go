package capture

import "sync/atomic"

// maxSlowProbes is how many probes in a row may time out while the watch delivers. After that, the member lags.
const maxSlowProbes = 5

// A pulse tells a member that is busy from one that is cut off. Both answer probes late, but only a busy member still
// sends events. To end its watch would leave the newest writes unreceived, just when the cluster is in trouble.
type pulse struct {
	hasEvents  atomic.Bool // since the last probe has ended
	slowProbes int
}

// noteEvents records an answer of the watch. It may be called at the same time as the other methods.
func (p *pulse) noteEvents(count int) {
	if count > 0 {
		p.hasEvents.Store(true)
	}
}

// noteAnswer records a probe that was answered in time.
func (p *pulse) noteAnswer() {
	p.hasEvents.Store(false)
	p.slowProbes = 0
}

// excusesSlowProbe records a probe that has timed out, and reports whether the watch is still worth keeping.
func (p *pulse) excusesSlowProbe() bool {
	p.slowProbes++
	return p.hasEvents.Swap(false) && p.slowProbes <= maxSlowProbes
}
