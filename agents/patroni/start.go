package patroni

import (
	"context"

	"github.com/requorum/requorum/agents"
)

// CanLastPrimaryLead reports whether a stopped etcd may be started without a hold. That is so if every node answers,
// and the last primary is proven, runs, and has all rows. What is unknown counts as no. It changes nothing.
func (a *Scope) CanLastPrimaryLead(ctx context.Context) bool {
	base, err := a.Gate(ctx, agents.Known{})
	if err != nil {
		return false
	}
	known, err := parseBaseline(base)
	return err == nil && known.canLastPrimaryLead()
}

func (b baseline) canLastPrimaryLead() bool {
	last, isProven := b.primary()
	areAllKnown := b.Complete && len(b.Unasked) == 0 && b.Nameless == 0
	if !isProven || !areAllKnown || b.Earlier != nil {
		return false
	}
	for _, other := range b.Agents {
		if other.URL != last.URL && other.Led != "" {
			return false
		}
	}
	hasAllRows := last.isPrimary() || !last.Position.less(b.Furthest) // a primary writes while the others are asked
	return hasAllRows && last.State == "running" && !last.NoFailover
}
