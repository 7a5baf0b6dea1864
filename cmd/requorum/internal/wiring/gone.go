package wiring

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/recovery/repair"
	"github.com/requorum/requorum/internal/sys/patience"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/restore"
)

// gonePatience is how long a machine must be silent before --gone is believed.
const gonePatience = 5 * time.Second

// AddGone adds --gone.
func AddGone(flags *pflag.FlagSet, gone *[]string) {
	flags.StringArrayVar(gone, "gone", nil,
		"the machine of member `NAME` is powered off and stays so, with its Patroni node; may be repeated")
}

// ApplyGone adds the flags for which --gone stands, and says what it gives up.
func (t *Target) ApplyGone(ctx context.Context, f *RestoreFlags) error {
	if err := t.CheckGone(ctx, f.Gone); err != nil {
		return err
	}
	for _, name := range f.Gone {
		if !slices.Contains(f.Without, name) {
			f.Without = append(f.Without, name)
		}
		if !slices.Contains(f.Fenced, name) {
			f.Fenced = append(f.Fenced, name)
		}
	}
	if len(f.Gone) > 0 {
		lost := "the writes to etcd"
		if len(t.Cluster.Scopes()) > 0 {
			lost += " and the rows of PostgreSQL"
		}
		t.PrintNote("warning: --gone gives up %s that only %s had", lost, cli.JoinOr(f.Gone))
	}
	return nil
}

// CheckGone returns a refusal for each of these members whose node is ambiguous, or on whose machine anything answers.
func (t *Target) CheckGone(ctx context.Context, gone []string) error {
	if len(gone) == 0 {
		return nil
	}
	for _, name := range gone {
		if err := t.RefuseUnknownMember("--gone "+name, name); err != nil {
			return err
		}
	}
	members, err := t.MemberHosts()
	if err != nil {
		return err
	}
	if err := t.refuseAmbiguous(members, gone); err != nil {
		return err
	}
	limited, cancel := patience.Limit(ctx, gonePatience, nil)
	defer cancel()
	answers := repair.FindAnswers(limited, members, gone)
	var refusals []agents.Refusal
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		refusals = append(refusals, agents.Refusal{
			What: "the machine of " + name + " is not gone: " + answers[name],
			Risk: "its disk may have later writes, and its etcd or PostgreSQL may serve beside the new ones",
		}.Offering(advice.After("power that machine off")))
	}
	return cmp.Or(context.Cause(ctx), agents.JoinRefusals(refusals))
}

// refuseAmbiguous returns a refusal for each scope in which it is unknown which node a gone machine has.
func (t *Target) refuseAmbiguous(members []restore.Placed, gone []string) error {
	withoutNodes := advice.Run("restore", t.Cluster.Name).
		With(slices.Concat(advice.Each("--without", gone...), advice.Each("--fenced", gone...))...).
		OnlyIf("these members are powered off and stay off").Noting("gives up no Patroni node")
	var refusals []agents.Refusal
	for _, a := range t.Cluster.Agents {
		if a.Patroni == nil {
			continue
		}
		var rest []string
		for _, u := range a.Patroni.REST {
			rest = append(rest, string(u))
		}
		for _, name := range gone {
			if why := repair.DescribeAmbiguity(members, gone, name, rest); why != "" {
				refusals = append(refusals, agents.Refusal{
					What: "--gone " + name + " is ambiguous in " + a.Name() + ": " + why,
					Risk: "the rows of a node that still exists could be given up",
				}.Offering(withoutNodes))
			}
		}
	}
	return agents.JoinRefusals(refusals)
}
