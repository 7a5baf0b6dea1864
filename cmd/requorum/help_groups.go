package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
)

// A flagGroup is a section of the help of a command.
type flagGroup struct {
	title string
	need  flagNeed
	names []string
}

// A flagNeed is how often a person has to look up the flags of a group.
type flagNeed int

const (
	often  flagNeed = iota
	rarely          // the help has these flags only with -v
)

// The titles of groups that several commands have.
const (
	onRequest   = "If an error message asks for them" // a refusal names these flags when they are needed
	tlsAndLogin = "If etcd needs TLS or a login"
)

// ownFlagGroups has the sections of the commands with many flags, by the path of the command.
var ownFlagGroups = map[string][]flagGroup{
	"requorum backup": {
		{"Flags", often, []string{"store", "endpoints", "path", "plan", "prove", "from-file"}},
		{onRequest, rarely, []string{"unencrypted"}},
	},
	"requorum init": {
		{"Flags", often, []string{"store", "endpoints", "encrypt", "unencrypted", "cron", "ssh-user", "data-dir", "path"}},
		{"For scripts", rarely, []string{"daily-check", "share-secrets"}},
		{"If etcd runs in pods", rarely, []string{"statefulset", "image", "kubeconfig", "context", "etcd-flag"}},
	},
	"requorum repair": {
		{"Flags", often, []string{"plan", "gone", "from", "yes"}},
		{"Without a configuration", often, []string{"store", "endpoints", "path", "data-dir"}},
		{onRequest, rarely, []string{"fenced", "successor", "accept-unverified"}},
	},
	"requorum restore": {
		{"Flags", often, []string{"plan", "at", "before", "from", "gone", "yes"}},
		{"Without a configuration", often, []string{"store", "path", "identity-file", "data-dir", "endpoints"}},
		{"With --data-dir", rarely, []string{"finish", "decision", "name", "wal-dir", "initial-advertise-peer-urls",
			"initial-cluster", "initial-cluster-token", "recipient"}},
		{tlsAndLogin, rarely, []string{"ca", "cert", "key", "server-name", "user", "password-file"}},
		{"If a member's machine is unreachable", rarely, []string{"without", "fenced"}},
		{onRequest, rarely, []string{"replace-healthy", "other-cluster", "allow-unsigned", "keep-leased", "drop-leased",
			"set-password"}},
		{"After an interruption", rarely, []string{"resume", "take-over"}},
		{"Patroni", rarely, []string{"empty", "discard-backups", "accept-unverified", "open-paused", "patroni-config",
			"patroni-sync"}},
		{"Kubernetes", rarely, []string{"other-ca", "other-service-account-key", "missing-encryption-keys"}},
		{"A copy of the cluster", rarely, []string{"as", "members"}},
	},
	"requorum restore-keys": {
		{"Flags", often, []string{"plan", "at", "from", "undo"}},
		{"For several keys, and for scripts", often, []string{"key", "prefix", "all-keys", "overwrite", "exact", "yes"}},
		{"Without a configuration", often, []string{"store", "endpoints", "path"}},
		{onRequest, rarely, []string{"other-cluster", "allow-unsigned", "ignore-quota"}},
	},
}

// sharedFlagGroups has the flags that many commands take, by their names in [cli.SourceFlags]. The groups of a command
// have priority.
var sharedFlagGroups = []flagGroup{
	{"Encrypted backups", often, []string{"identity-file", "recipient"}},
	{"Signed backups", rarely, []string{"signer"}},
	{tlsAndLogin, often, []string{"ca", "cert", "key", "server-name", "user", "password-file"}},
	{"Temporary files", rarely, []string{"spool-dir", "allow-tmpfs-spool"}},
	{"Other names of flags", rarely, []string{"dry-run", "username"}},
}

// groupFlags returns the sections for the flags of a command: its own flags, and then the shared ones.
func groupFlags(cmd *cobra.Command) []flagGroup {
	own := ownFlagGroups[cmd.CommandPath()]
	shared := findSharedGroups(cmd.LocalFlags(), own)
	rest := flagGroup{title: "Flags"}
	if len(own) > 0 {
		rest = flagGroup{title: "Other flags", need: rarely}
	}

	grouped := slices.Concat(own, shared)
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !hasFlag(grouped, f.Name) && !f.Hidden {
			rest.names = append(rest.names, f.Name)
		}
	})
	return slices.Concat(own, []flagGroup{rest}, shared)
}

func hasFlag(groups []flagGroup, name string) bool {
	return slices.ContainsFunc(groups, func(g flagGroup) bool { return slices.Contains(g.names, name) })
}

// findSharedGroups returns those of sharedFlagGroups that a command has, with the names that it gives to their flags,
// and without the flags of its own groups.
func findSharedGroups(flags *pflag.FlagSet, own []flagGroup) (groups []flagGroup) {
	needed := cli.NeededSourceFlags(flags)
	needed["dry-run"] = flags.Lookup("dry-run")
	for _, shared := range sharedFlagGroups {
		group := flagGroup{title: shared.title, need: shared.need}
		for _, usual := range shared.names {
			if f := needed[usual]; f != nil && !hasFlag(own, f.Name) {
				group.names = append(group.names, f.Name)
			}
		}

		if len(group.names) > 0 {
			groups = append(groups, group)
		}
	}
	return groups
}

// describeFlags returns the help for all flags of a command, in sections.
func describeFlags(cmd *cobra.Command, width int) string {
	var sections []string
	for _, g := range groupFlags(cmd) {
		sections = append(sections, g.describe(cmd, width))
	}
	return strings.Join(sections, "\n\n")
}

// describeFlagsBriefly is like describeFlags, without the flags that are rarely needed.
func describeFlagsBriefly(cmd *cobra.Command, width int) string {
	var sections []string
	groups := groupFlags(cmd)
	for _, g := range groups {
		if g.need == often {
			sections = append(sections, g.describe(cmd, width))
		}
	}

	if len(sections) < len(groups) {
		sections = append(sections, fmt.Sprintf("For rarely needed flags: %s --help -v", cmd.CommandPath()))
	}
	return strings.Join(sections, "\n\n")
}

func (g flagGroup) describe(cmd *cobra.Command, width int) string {
	set := pflag.NewFlagSet(g.title, pflag.ContinueOnError)
	set.SortFlags = false
	for _, name := range g.names {
		shown := *cmd.Flag(name)
		if shown.Value.Type() == "bool" {
			shown.Value = bareSwitch{shown.Value}
		}
		set.AddFlag(&shown)
	}
	return g.title + ":\n" + strings.TrimRight(set.FlagUsagesWrapped(width), " \n")
}

// A bareSwitch hides the method IsBoolFlag of a value, so that pflag writes no "[=true|false]" after the flag's name.
type bareSwitch struct{ pflag.Value }

// describeGlobalFlags returns the help for the flags that a command inherits.
func describeGlobalFlags(cmd *cobra.Command, width int) string {
	global := flagGroup{title: "Global Flags"}
	cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) { global.names = append(global.names, f.Name) })
	return global.describe(cmd, width)
}
