package cli

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
)

// This file has what is special about a call in which flags, such as --store, replace the configuration.

// sourceSetting is the annotation of a flag that describes a cluster. Its value names the setting, because a command
// can have another flag for it.
const sourceSetting = "source"

// MarkSource lets suggested commands inherit these flags of a command.
func MarkSource(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		MarkSourceAs(cmd, name, name)
	}
}

// MarkSourceAs is like MarkSource, for a flag that other commands know by the name usual.
func MarkSourceAs(cmd *cobra.Command, name, usual string) {
	cmd.Flag(name).Annotations = map[string][]string{sourceSetting: {usual}}
}

// SourceFlags returns the marked flags by their usual names.
func SourceFlags(flags *pflag.FlagSet) map[string]*pflag.Flag {
	marked := map[string]*pflag.Flag{}
	flags.VisitAll(func(f *pflag.Flag) {
		for _, usual := range f.Annotations[sourceSetting] {
			marked[usual] = f
		}
	})
	return marked
}

// NeededSourceFlags is like SourceFlags, without the flags that a command only accepts.
func NeededSourceFlags(flags *pflag.FlagSet) map[string]*pflag.Flag {
	needed := SourceFlags(flags)
	maps.DeleteFunc(needed, func(_ string, f *pflag.Flag) bool { return f.Hidden })
	return needed
}

// readVariables sets the flags of a call without a configuration from the environment. It can be called again.
func (a *App) readVariables(cmd *cobra.Command) {
	flags := cmd.Flags()
	read := func(name, variable string) {
		if value := os.Getenv(variable); value != "" && !flags.Changed(name) {
			_ = flags.Set(name, value) // it fails only if the command lacks the flag
		}
	}

	if _, err := config.Find(a.ConfigFile); errors.Is(err, config.ErrNoFile) {
		read("store", "REQUORUM_STORE")
	}
	if flags.Changed("store") {
		read("identity-file", "REQUORUM_IDENTITY_FILE")
	}
}

// HasSourceFlags reports whether flags or their variables replace the configuration.
func (a *App) HasSourceFlags(cmd *cobra.Command) bool {
	a.readVariables(cmd)
	return cmd.Flags().Changed("store") || cmd.Flags().Changed("endpoints")
}

// UseFlags records that flags describe the cluster with this name. From then on, suggested commands inherit them.
func (a *App) UseFlags(cluster string) {
	a.Named = cmp.Or(a.Named, cluster)

	given := SourceFlags(a.Flags)
	a.inherited = map[string][]message.Flag{}
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		_, verb, _ := strings.Cut(cmd.CommandPath(), " ")
		a.inherited[verb] = inheritFlags(given, NeededSourceFlags(cmd.Flags()))
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(a.root)
}

// SuggestKey adds the flag for the key to the restores that are suggested from now on. It must follow UseFlags.
func (a *App) SuggestKey(key message.Flag) {
	a.inherited["restore"] = append(a.inherited["restore"], key)
}

// UsesFlags reports whether UseFlags was called.
func (a *App) UsesFlags() bool { return a.inherited != nil }

// NamesOnlyStore reports whether the user has given the only store by --store, and so has never seen the name that
// requorum uses for it.
func NamesOnlyStore(a *App) bool {
	stores, _ := a.Flags.GetStringArray("store") // it fails only if the command lacks the flag
	return a.UsesFlags() && len(stores) == 1
}

// inheritFlags returns those of the given flags that another command takes, --store first.
func inheritFlags(given, taken map[string]*pflag.Flag) []message.Flag {
	if given["store"] == nil || taken["store"] == nil {
		return nil
	}

	flags := FlagsOf("--store", given["store"])
	for _, usual := range slices.Sorted(maps.Keys(given)) {
		if f := given[usual]; usual != "store" && f.Changed && taken[usual] != nil {
			flags = append(flags, passOn(f, taken[usual])...)
		}
	}
	return flags
}

// passOn returns the value of a given flag for the flag of another command. It leaves out a password.
func passOn(given, taken *pflag.Flag) []message.Flag {
	flags := FlagsOf("--"+taken.Name, given)
	if given.Name == "user" && len(flags) > 0 {
		flags[0].Value, _, _ = strings.Cut(flags[0].Value, ":")
	}
	return flags
}

// WithOverrides returns a command with those flags of this call that replace settings of the configuration, such as
// --identity-file, if that command takes them.
func WithOverrides(a *App, c message.Command) message.Command {
	cmd, _, err := a.root.Find(strings.Fields(c.Verb))
	if err != nil {
		return c
	}

	given, taken := SourceFlags(a.Flags), NeededSourceFlags(cmd.Flags())
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if taken[name] != nil {
			c = c.With(passOn(given[name], taken[name])...)
		}
	}
	return c
}

// FlagsOf returns the value of a parsed flag as flags with this name. The default needs no flag.
func FlagsOf(name string, f *pflag.Flag) []message.Flag {
	switch list, isList := f.Value.(pflag.SliceValue); {
	case f.Value.String() == f.DefValue:
		return nil
	case f.Value.Type() == "stringSlice":
		return message.Each(name, strings.Join(list.GetSlice(), ","))
	case isList:
		return message.Each(name, list.GetSlice()...)
	case f.Value.Type() != "bool":
		return message.Each(name, f.Value.String())
	}
	return []message.Flag{message.Switch(name)}
}

// WithSource returns a suggested command with the flags that describe the cluster of this call, if there are any.
func (a *App) WithSource(c message.Command) message.Command {
	if !a.UsesFlags() || c.Inherits == message.NoFlags {
		return c
	}

	if c.Verb == message.CheckConfig().Command.Verb { // there is no configuration to check
		c = message.Run("check", a.Named).Command
	}

	isLeftOut := func(f message.Flag) bool { return c.Inherits == message.NoEndpoints && f.Name == "--endpoints" }
	return c.With(slices.DeleteFunc(slices.Clone(a.inherited[c.Verb]), isLeftOut)...)
}
