package agents

import (
	"context"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// An Elector is an agent whose programs do not work without a leader.
type Elector interface {
	// FindLeaderless returns the groups of programs that have no leader by their keys, or that a restore holds. It
	// does not ask them.
	FindLeaderless(ctx context.Context, live Live) ([]Leaderless, error)
}

// Leaderless describes programs that need a leader, and have none.
type Leaderless struct {
	Name string // as in Configured, also if the programs are not configured
	Why  string // what their keys show, for a person
	Step string // what this person should do, or look at
	// Election is how long an ordinary election can take. It is 0 if waiting cannot help.
	Election time.Duration
	// FirstKey is "" unless the programs have no key at all. It is a key that only their removal deletes.
	FirstKey string
	// IsHeld reports that a restore keeps them from electing a leader. IsOnlyHeld reports that they lack none now.
	IsHeld, IsOnlyHeld bool
	// Reinstatement is nil unless a repair holds the programs. IsHeld and IsOnlyHeld are false then.
	Reinstatement *Reinstatement
	// IsRecalled reports that only the newest backup shows the programs in use, so that a new backup ends the finding.
	IsRecalled bool
}

// Electors returns the agents whose kind is an [Elector].
func Electors(configured []Configured) (electors []Elector) {
	for _, c := range configured {
		if e, ok := c.Agent.(Elector); ok {
			electors = append(electors, e)
		}
	}
	return electors
}

// Recall returns an agent for each program that is not configured, and that the facts of a backup show in use.
func Recall(configured []Configured, facts catalog.Facts) (found []Configured) {
	for _, f := range facts.Agents {
		for _, c := range configured {
			if d, discovers := c.Agent.(Discoverer); discovers && c.Name == f.Name {
				found = append(found, d.Recall(f.Data)...)
			}
		}
	}
	return found
}
