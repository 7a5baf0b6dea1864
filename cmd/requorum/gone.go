package main

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/recovery/repair"
	"github.com/requorum/requorum/internal/sys/patience"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/restore"
)

// gonePatience is how long a machine must be silent before --gone is believed.
const gonePatience = 5 * time.Second

func addGone(flags *pflag.FlagSet, gone *[]string) {
	flags.StringArrayVar(gone, "gone", nil,
		"the machine of member `NAME` is powered off and stays so, with its Patroni node; may be repeated")
}

// applyGone adds the flags for which --gone stands, and says what it gives up.
func (t *target) applyGone(ctx context.Context, f *restoreFlags) error {
	if err := t.checkGone(ctx, f.gone); err != nil {
		return err
	}
	for _, name := range f.gone {
		if !slices.Contains(f.without, name) {
			f.without = append(f.without, name)
		}
		if !slices.Contains(f.fenced, name) {
			f.fenced = append(f.fenced, name)
		}
	}
	if len(f.gone) > 0 {
		lost := "the writes to etcd"
		if len(t.cluster.Scopes()) > 0 {
			lost += " and the rows of PostgreSQL"
		}
		t.printNote("warning: --gone gives up %s that only %s had", lost, joinOr(f.gone))
	}
	return nil
}

// checkGone returns a refusal for each of these members whose node is ambiguous, or on whose machine anything answers.
func (t *target) checkGone(ctx context.Context, gone []string) error {
	if len(gone) == 0 {
		return nil
	}
	for _, name := range gone {
		if err := t.refuseUnknownMember("--gone "+name, name); err != nil {
			return err
		}
	}
	members, err := t.memberHosts()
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
func (t *target) refuseAmbiguous(members []restore.Placed, gone []string) error {
	withoutNodes := advice.Run("restore", t.cluster.Name).
		With(slices.Concat(advice.Each("--without", gone...), advice.Each("--fenced", gone...))...).
		OnlyIf("these members are powered off and stay off").Noting("gives up no Patroni node")
	var refusals []agents.Refusal
	for _, a := range t.cluster.Agents {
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
