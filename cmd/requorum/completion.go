package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// addCompletion makes shells complete the arguments of cmd and of all commands below it: CLUSTER with the clusters in
// the configuration, and FILE with files. It reads no store.
func addCompletion(a *app, cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		addCompletion(a, c)
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		word := ""
		if words := strings.Fields(cmd.Use); len(args)+1 < len(words) {
			word = strings.Trim(words[len(args)+1], "[]")
		}
		switch word {
		case "CLUSTER":
			return slices.Sorted(maps.Keys(a.configured().Clusters)), cobra.ShellCompDirectiveNoFileComp
		case "FILE":
			return nil, cobra.ShellCompDirectiveDefault
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}
