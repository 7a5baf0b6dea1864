package patroni

import (
	"slices"
	"time"
)

// This file is about a last primary for which only its own answer speaks. One that has hung, or was cut off, gives the
// same answer after it was replaced.

// hasWitness reports whether another node has worked through the loss of etcd, and would have followed a successor of
// the node with this URL.
func (b baseline) hasWitness(url string) bool {
	return b.node(url).Failsafe || slices.ContainsFunc(b.Agents, func(n nodeState) bool {
		return n.URL != url && n.Seen > 0 && n.Position.LSN > 0
	})
}

// mayMissSuccessor reports whether a node that joined after the backup can have replaced the last primary unnoticed.
func (b baseline) mayMissSuccessor() bool {
	last, known := b.primary()
	return known && !b.Listed && len(b.Asked) > 1 && !b.hasWitness(last.URL)
}

// hearOthers returns a choice in which a primary without a witness is not released at once: a successor gets the time
// to register, and a node whose timeline neither an answer nor a disk has shown gets the time to start. A replica must
// not keep the database down, so only the wait for a former primary has no end.
func (r *release) hearOthers(c choice, nodes []contender, waited time.Duration) choice {
	if !c.proven || c.best == nil || len(nodes) == 1 || r.base.hasWitness(c.best.URL) {
		return c
	}
	c.proven = false
	for _, n := range nodes {
		switch {
		case n.evidence == proven, n.lastSeen.Timeline > 0, r.diskRead[n.URL], n.isEmpty():
		case n.evidence == primaryData, n.err == nil && waited < 3*r.wait:
			c.missing = append(c.missing, n)
		}
	}
	return c
}
