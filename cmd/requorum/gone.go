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
	"github.com/requorum/requorum/internal/text/advice"
)

// gonePatience is how long a machine must be silent before --gone is believed.
const gonePatience = 5 * time.Second

func addGone(flags *pflag.FlagSet, gone *[]string) {
	flags.StringArrayVar(gone, "gone", nil,
		"the machine of member `NAME` is powered off and stays so, with its Patroni node; may be repeated")
}

// applyGone adds the flags for which --gone stands, and says what it gives up.
func (t *target) applyGone(ctx context.Context, f *restoreFlags) error {
	if err := t.refuseAnswering(ctx, f.gone); err != nil {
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

// refuseAnswering returns a refusal for each of these members on whose machine anything answers.
func (t *target) refuseAnswering(ctx context.Context, gone []string) error {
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
	limited, cancel := context.WithTimeout(ctx, gonePatience)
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
