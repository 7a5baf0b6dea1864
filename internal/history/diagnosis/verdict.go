package diagnosis

import (
	"fmt"
	"slices"
)

// A Verdict is what may be claimed of a cluster.
type Verdict int

// The verdicts, the least confident first.
const (
	NotRepaired Verdict = iota
	NotCompared         // etcd works, and it is unknown whether it has all of its data
	Healthy
)

// Verdict returns what may be claimed of the cluster.
func (d Diagnosis) Verdict() Verdict {
	switch {
	case len(d.Causes) > 0:
		return NotRepaired
	case len(d.Uncompared) > 0:
		return NotCompared
	}
	return Healthy
}

// findUncompared returns [Diagnosis].Uncompared.
func (c *cluster) findUncompared() []string {
	reasons := slices.Clone(c.Stores.Unseen)
	if c.Stores.Unproven != "" {
		reasons = append(reasons, c.Stores.Unproven)
	}
	if latest := c.Stores.Latest; latest != nil && c.history != "" && latest.ClusterID != c.history && !c.serves() {
		reasons = append(reasons, "the newest backup has another cluster id than the disks")
	}
	served := int64(0)
	for _, m := range c.Members {
		if m.Answer == Serves && m.ClusterID == c.history {
			served = max(served, m.Revision)
		}
	}
	if queued := c.Stores.Queued[c.history]; len(c.Stores.Unseen) > 0 && served > 0 && queued > served {
		reasons = append(reasons, fmt.Sprintf("the cluster is at revision %d, and the queue on this machine has %d, so it "+
			"may have gone back", served, queued))
	}
	return reasons
}
