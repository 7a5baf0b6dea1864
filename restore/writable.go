package restore

import (
	"time"

	"github.com/requorum/requorum/internal/sys/clock"
)

// writable returns how long after etcd was healthy the last of the agents' primaries accepted writes. known is false if
// there is none, if an agent of the same kind does not know, or if an earlier attempt had opened the cluster: then
// it is unknown when the writes began.
func (x reporter) writable() (after time.Duration, known bool) {
	if s := x.plan.step(StepStart); x.resumed && s != nil && !s.Done.IsZero() && s.Done.Before(x.begun) {
		return 0, false
	}
	kinds := map[string]string{}
	for _, a := range x.roster.agentsOf(x.plan) {
		kinds[a.Name] = a.Kind
	}
	withPrimary := map[string]bool{}
	for _, v := range x.verdicts {
		if v.WritableSeconds != nil {
			withPrimary[kinds[v.Name]] = true
			after = max(after, clock.Seconds(*v.WritableSeconds))
		}
	}
	for _, v := range x.verdicts {
		if withPrimary[kinds[v.Name]] && v.WritableSeconds == nil {
			return 0, false
		}
	}
	return after, len(withPrimary) > 0
}
