package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
)

// addCompletion makes shells complete the arguments of cmd and of all commands below it: CLUSTER with the clusters in
// the configuration, and FILE with files. It reads no store.
func addCompletion(a *cli.App, cmd *cobra.Command) {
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
			return slices.Sorted(maps.Keys(a.ReadableConfig().Clusters)), cobra.ShellCompDirectiveNoFileComp
		case "FILE":
			return nil, cobra.ShellCompDirectiveDefault
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}

// alsoComplete adds a word to the completions of a command's first argument.
func alsoComplete(cmd *cobra.Command, word string) {
	complete := cmd.ValidArgsFunction
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		words, directive := complete(cmd, args, typed)
		if len(args) == 0 && strings.HasPrefix(word, typed) {
			words = append(words, word)
		}
		return words, directive
	}
}
