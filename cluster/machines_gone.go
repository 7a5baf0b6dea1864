package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// goneTimeout is how long a machine must be silent before --gone is believed.
const goneTimeout = 5 * time.Second

// machines has the programs that run on the machines of the members.
type machines struct {
	Name    string
	Members []hostapi.Placed
	Scopes  []patroniScope
}

// A patroniScope is a Patroni cluster.
type patroniScope struct {
	Name string
	REST []string // the URLs of its nodes
}

// CheckGone returns a refusal for each of these members whose node is ambiguous, or on whose machine anything answers.
func (ms machines) CheckGone(ctx context.Context, gone []string) error {
	if err := ms.refuseAmbiguous(gone); err != nil {
		return err
	}
	limited, cancel := timeout.Limit(ctx, goneTimeout, nil)
	defer cancel()
	answers := findAnswers(limited, ms.Members, gone)
	var refusals []agents.Refusal
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		refusals = append(refusals, agents.Refusal{
			What: "the machine of " + name + " is not gone: " + answers[name],
			Risk: "its disk may have later writes, and its etcd or PostgreSQL may serve beside the new ones",
		}.Offering(message.Run("repair", ms.Name).Noting("uses that machine, if it is back"),
			message.After("power that machine off").OnlyIf("it must not return")))
	}
	return cmp.Or(context.Cause(ctx), agents.JoinRefusals(refusals))
}

// refuseAmbiguous returns a refusal for each scope in which it is unknown which node a gone machine has.
func (ms machines) refuseAmbiguous(gone []string) error {
	withoutNodes := message.Run("restore", ms.Name).
		With(slices.Concat(message.Each("--without", gone...), message.Each("--fenced", gone...))...).
		OnlyIf("these members are powered off and stay off").Noting("gives up no Patroni node")
	var refusals []agents.Refusal
	for _, scope := range ms.Scopes {
		for _, name := range gone {
			if why := describeAmbiguity(ms.Members, gone, name, scope.REST); why != "" {
				refusals = append(refusals, agents.Refusal{
					What: "--gone " + name + " is ambiguous in " + scope.Name + ": " + why,
					Risk: "the rows of a node that still exists could be given up",
				}.Offering(withoutNodes))
			}
		}
	}
	return agents.JoinRefusals(refusals)
}
