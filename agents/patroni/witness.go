package patroni

import (
	"errors"
	"slices"
	"syscall"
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

// findUnheard returns the nodes for which a proven primary without a witness waits, because neither an answer nor a
// disk has shown their timelines. A replica must not keep the database down, so only the wait for a former primary has
// no end.
func (r *release) findUnheard(c choice, nodes []contender, waited time.Duration) (unheard []contender) {
	if !c.proven || c.best == nil || r.base.hasWitness(c.best.URL) {
		return nil
	}
	for _, n := range nodes {
		switch {
		case n.evidence == proven, n.lastSeen.Timeline > 0, r.diskRead[n.URL], n.isEmpty():
		case n.evidence == primaryData,
			n.err == nil && waited < 3*r.wait,                         // its PostgreSQL may start
			errors.Is(n.err, syscall.ECONNREFUSED) && waited < r.wait: // its machine is up, so its Patroni may start
			unheard = append(unheard, n)
		}
	}
	return unheard
}
