package cli

import (
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/message"
)

// WithCarried returns an offered command with the flags of this call that it needs to continue the same work.
func (a *App) WithCarried(offered message.Command) message.Command {
	if a.step != nil {
		return a.carry(a.step.Command.Verb, offered)
	}
	if a.root == nil {
		return offered
	}
	for _, cmd := range a.root.Commands() {
		if cmd.Flags() == a.Flags {
			return a.carry(cmd.Name(), offered)
		}
	}
	return offered
}

// carry is [App.WithCarried] for a call of the command with this verb.
func (c call) carry(verb string, offered message.Command) message.Command {
	from, _ := c.Flags.GetString("from")
	for _, name := range chooseCarried(verb, from, offered) {
		if c.Flags.Changed(name) && !hasFlag(offered, name) {
			offered = offered.With(FlagsOf("--"+name, c.Flags.Lookup(name))...)
		}
	}
	return offered
}

// chooseCarried returns the names of the flags that an offered command takes from a call with this verb and --from.
func chooseCarried(verb, from string, offered message.Command) []string {
	restores := verb == "restore" || verb == "repair"
	beginsWithoutHosts := offered.Verb == "restore" && hasFlag(offered, "data-dir") && !hasFlag(offered, "decision")

	switch {
	case verb == "repair" && offered.Verb == "repair":
		return []string{"at", "from"}
	case restores && offered.Verb == "restore-keys":
		return []string{"allow-unsigned"}
	case !restores || !beginsWithoutHosts:
		return nil
	}

	names := []string{"as", "allow-unsigned", "other-cluster", "set-password", "target-version", "keep-leased",
		"drop-leased", "patroni-config", "patroni-sync", "open-paused"}
	switch {
	case slices.ContainsFunc(offered.Flags, message.Flag.NamesState):
		return names
	case strings.HasPrefix(from, "survivor:"): // a disk needs a way to its host
		return append(names, "at", "before")
	}
	return append(names, "at", "before", "from")
}

func hasFlag(c message.Command, name string) bool {
	return slices.ContainsFunc(c.Flags, func(f message.Flag) bool { return f.Name == "--"+name })
}
