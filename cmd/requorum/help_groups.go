package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
)

// A flagGroup is a section of the help of a command.
type flagGroup struct {
	title string
	names []string
}

// onRequest is the title of the flags that a refusal names when they are needed.
const onRequest = "If an error message asks for them"

// ownFlagGroups has the sections of the commands with many flags, by the path of the command.
var ownFlagGroups = map[string][]flagGroup{
	"requorum backup": {
		{"Flags", []string{"store", "endpoints", "path", "plan", "prove", "from-file"}},
		{onRequest, []string{"unencrypted"}},
	},
	"requorum restore": {
		{"Flags", []string{"plan", "at", "before", "from", "yes"}},
		{"Without a configuration", []string{"store", "data-dir", "finish", "decision", "endpoints", "path", "name",
			"wal-dir", "initial-advertise-peer-urls", "initial-cluster", "initial-cluster-token"}},
		{"If a member's machine is unreachable", []string{"without", "fenced", "gone"}},
		{onRequest, []string{"replace-healthy", "other-cluster", "allow-unsigned", "keep-leased", "drop-leased",
			"set-password"}},
		{"After an interruption", []string{"resume", "take-over"}},
		{"Patroni", []string{"empty", "discard-backups", "accept-unverified", "open-paused", "patroni-config",
			"patroni-sync"}},
		{"Kubernetes", []string{"other-ca", "other-service-account-key", "missing-encryption-keys"}},
		{"A copy of the cluster", []string{"as", "members"}},
	},
	"requorum restore-keys": {
		{"Flags", []string{"plan", "at", "undo"}},
		{"For several keys, and for scripts", []string{"key", "prefix", "all-keys", "overwrite", "exact", "yes"}},
		{"Without a configuration", []string{"store", "endpoints", "path"}},
		{onRequest, []string{"other-cluster", "allow-unsigned", "ignore-quota"}},
	},
}

// sharedFlagGroups has the flags that many commands take and few calls need, by their names in [cli.SourceFlags].
var sharedFlagGroups = []flagGroup{
	{"Encrypted or signed backups", []string{"recipient", "identity-file", "signer"}},
	{"If etcd needs TLS or a login", []string{"ca", "cert", "key", "server-name", "user", "username", "password-file"}},
	{"Temporary files", []string{"spool-dir", "allow-tmpfs-spool"}},
}

// groupFlags returns the sections for the flags of a command: its own flags, and then the shared ones.
func groupFlags(cmd *cobra.Command) []flagGroup {
	own, shared := ownFlagGroups[cmd.CommandPath()], findSharedGroups(cmd.LocalFlags())
	rest := flagGroup{title: "Flags"}
	if len(own) > 0 {
		rest.title = "Other flags"
	}

	grouped := slices.Concat(own, shared)
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !slices.ContainsFunc(grouped, func(g flagGroup) bool { return slices.Contains(g.names, f.Name) }) {
			rest.names = append(rest.names, f.Name)
		}
	})
	return slices.Concat(own, []flagGroup{rest}, shared)
}

// findSharedGroups returns those of sharedFlagGroups that a command has, with the names that it gives to their flags.
func findSharedGroups(flags *pflag.FlagSet) (groups []flagGroup) {
	marked := cli.SourceFlags(flags)
	for _, shared := range sharedFlagGroups {
		group := flagGroup{title: shared.title}
		for _, usual := range shared.names {
			if f := marked[usual]; f != nil {
				group.names = append(group.names, f.Name)
			}
		}

		if len(group.names) > 0 {
			groups = append(groups, group)
		}
	}
	return groups
}

// describeFlags returns the help for the flags of a command, in sections.
func describeFlags(cmd *cobra.Command, width int) string {
	var sections []string
	for _, g := range groupFlags(cmd) {
		set := pflag.NewFlagSet(g.title, pflag.ContinueOnError)
		set.SortFlags = false
		for _, name := range g.names {
			set.AddFlag(cmd.LocalFlags().Lookup(name))
		}
		sections = append(sections, g.title+":\n"+strings.TrimRight(set.FlagUsagesWrapped(width), " \n"))
	}
	return strings.Join(sections, "\n\n")
}
