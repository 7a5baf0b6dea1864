package main

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// A flagGroup is a section of the help of a command with many flags.
type flagGroup struct {
	title string
	names []string
}

// restoreFlagGroups has the ordinary flags first.
var restoreFlagGroups = []flagGroup{
	{"Flags", []string{"plan", "at", "before", "from", "yes"}},
	{"If machines are missing", []string{"gone", "without", "fenced"}},
	{"Answers to refusals, which print the flags that they need", []string{"replace-healthy", "other-cluster",
		"allow-unsigned", "keep-leased", "drop-leased", "set-password"}},
	{"After an interruption", []string{"resume", "take-over"}},
	{"Patroni", []string{"empty", "discard-backups", "accept-unverified", "open-paused", "patroni-config",
		"patroni-sync"}},
	{"Kubernetes", []string{"other-ca", "other-service-account-key", "missing-encryption-keys"}},
	{"A copy of the cluster", []string{"as", "members"}},
}

// describeGroups returns the help for flags, in sections. Flags of no group come last.
func describeGroups(flags *pflag.FlagSet, groups []flagGroup, width int) string {
	others := flagGroup{title: "Other flags"}
	flags.VisitAll(func(f *pflag.Flag) {
		if !slices.ContainsFunc(groups, func(g flagGroup) bool { return slices.Contains(g.names, f.Name) }) {
			others.names = append(others.names, f.Name)
		}
	})
	var sections []string
	for _, g := range append(slices.Clone(groups), others) {
		set := pflag.NewFlagSet(g.title, pflag.ContinueOnError)
		set.SortFlags = false
		for _, name := range g.names {
			set.AddFlag(flags.Lookup(name))
		}
		sections = append(sections, g.title+":\n"+strings.TrimRight(set.FlagUsagesWrapped(width), " \n"))
	}
	return strings.Join(sections, "\n\n")
}
