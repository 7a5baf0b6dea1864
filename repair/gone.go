package repair

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore"
)

// gonePatience is how long a machine must be silent before --gone is believed.
const gonePatience = 5 * time.Second

// A Cluster has the programs that run on the machines of the members.
type Cluster struct {
	Name    string
	Members []restore.Placed
	Scopes  []Scope
}

// A Scope is a Patroni cluster.
type Scope struct {
	Name string
	REST []string // the URLs of its nodes
}

// CheckGone returns a refusal for each of these members whose node is ambiguous, or on whose machine anything answers.
func (c Cluster) CheckGone(ctx context.Context, gone []string) error {
	if err := c.refuseAmbiguous(gone); err != nil {
		return err
	}
	limited, cancel := timeout.Limit(ctx, gonePatience, nil)
	defer cancel()
	answers := findAnswers(limited, c.Members, gone)
	var refusals []agents.Refusal
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		refusals = append(refusals, agents.Refusal{
			What: "the machine of " + name + " is not gone: " + answers[name],
			Risk: "its disk may have later writes, and its etcd or PostgreSQL may serve beside the new ones",
		}.Offering(message.Run("repair", c.Name).Noting("uses that machine, if it is back"),
			message.After("power that machine off").OnlyIf("it must not return")))
	}
	return cmp.Or(context.Cause(ctx), agents.JoinRefusals(refusals))
}

// refuseAmbiguous returns a refusal for each scope in which it is unknown which node a gone machine has.
func (c Cluster) refuseAmbiguous(gone []string) error {
	withoutNodes := message.Run("restore", c.Name).
		With(slices.Concat(message.Each("--without", gone...), message.Each("--fenced", gone...))...).
		OnlyIf("these members are powered off and stay off").Noting("gives up no Patroni node")
	var refusals []agents.Refusal
	for _, scope := range c.Scopes {
		for _, name := range gone {
			if why := describeAmbiguity(c.Members, gone, name, scope.REST); why != "" {
				refusals = append(refusals, agents.Refusal{
					What: "--gone " + name + " is ambiguous in " + scope.Name + ": " + why,
					Risk: "the rows of a node that still exists could be given up",
				}.Offering(withoutNodes))
			}
		}
	}
	return agents.JoinRefusals(refusals)
}
