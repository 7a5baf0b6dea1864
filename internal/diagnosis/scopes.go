package diagnosis

import (
	"fmt"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
)

// A LeaderlessScope is a Patroni cluster without a leader, in an etcd that serves.
type LeaderlessScope struct {
	agents.Leaderless
	// Removal is the deletion of its keys. It is nil if the scope has keys, or if no deletion was found.
	Removal *Removal
	// Release are the commands that end its hold, or nil.
	Release []message.Choice
}

// A Removal is the deletion of all keys of a scope.
type Removal struct {
	Revision  int64     // the last one that is known to have the keys
	After, By time.Time // the deletion is between these times; each is zero if unknown
}

func (r Removal) String() string {
	text := fmt.Sprint("after revision ", r.Revision)
	after, by := r.After.UTC().Format(time.RFC3339), r.By.UTC().Format(time.RFC3339)
	switch {
	case r.After.IsZero() && r.By.IsZero():
		return text
	case r.After.IsZero():
		return text + ", by " + by
	case r.By.IsZero():
		return text + ", later than " + after
	case after == by:
		return text + ", at " + by
	}
	return text + ", between " + after + " and " + by
}

func (c *cluster) findLeaderless() (causes []Cause) {
	for _, s := range c.Leaderless {
		if s.Removal != nil {
			causes = append(causes, c.describeRemoval(s))
		} else {
			causes = append(causes, c.DescribeLeaderless(s))
		}
	}
	return causes
}

// DescribeLeaderless returns the cause for a scope that is not known to be removed.
func (f Facts) DescribeLeaderless(s LeaderlessScope) Cause {
	if s.Reinstatement != nil {
		return Cause{Kind: ScopeRemoved, Agent: s.Name,
			What:   message.SafeLine(s.Name + " was removed, and the repair that holds it has not ended"),
			Remedy: &Remedy{Action: ReinstateScope, Purpose: ToFinishRun, Cluster: f.Cluster}}
	}

	found := Cause{Kind: ScopeWithoutLeader, Agent: s.Name, Otherwise: s.Release,
		What: message.SafeLine(s.Name + " has no leader: " + s.Why)}
	if s.Release == nil {
		found.Otherwise = f.byHand(message.SafeLine(s.Step))
	}
	if s.IsRecalled {
		found.Otherwise = append(found.Otherwise, f.giveUpScope(s))
	}
	return found
}

// giveUpScope returns the choice that ends the finding about a scope that was given up on purpose.
func (f Facts) giveUpScope(s LeaderlessScope) message.Choice {
	const condition = "the scope is no longer needed"
	if s.IsRecalled {
		return f.run("backup").OnlyIf(condition)
	}
	return f.run("check").OnlyIf(condition).After("remove it from agents in the configuration")
}

// describeRemoval proposes to write the keys back with a hold. Without its keys, the first node that starts becomes the
// primary. A scope that no configuration names may have been removed on purpose.
func (c *cluster) describeRemoval(s LeaderlessScope) Cause {
	remedy := Remedy{Action: ReinstateScope, Cluster: c.Cluster}
	if s.IsRecalled {
		remedy = remedy.onlyIf("the removal was a mistake")
	}
	return Cause{Kind: ScopeRemoved, Agent: s.Name,
		What: fmt.Sprintf("%s was removed, as `patronictl remove` does: its keys were deleted %s. Start none of "+
			"its nodes until a repair waits for them", s.Name, s.Removal),
		Remedy: &remedy, Otherwise: []message.Choice{c.giveUpScope(s)}}
}
