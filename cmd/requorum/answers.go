package main

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/printed"
)

// shellWord matches a word as [printed.Command] writes it.
var shellWord = regexp.MustCompile(`(?:\$?'[^']*'|\\'|\S)+`)

// placeholder matches a value that a person has to fill in.
var placeholder = regexp.MustCompile(`^ID\b|[=:]FILE$`)

// replacedFlags are the flags of a call that an answer replaces.
var replacedFlags = map[string][]string{"--at": {"at", "before"}, "--from": {"from"}}

// answerCommands returns the call with the flags that answer its refusals: one command for each choice of the first
// refusal that has a choice. It returns nothing if no flag answers one of them.
func answerCommands(flags *pflag.FlagSet, args []string, refusals []agents.Refusal) (commands []string) {
	answers := [][]string{nil}
	for _, r := range refusals {
		choices := findChoices(flags, r.Flag)
		if len(choices) == 0 {
			return nil
		}
		if len(choices) > 1 && len(answers) > 1 {
			continue // the next call asks, if it still has to
		}
		var longer [][]string
		for _, given := range answers {
			for _, choice := range choices {
				longer = append(longer, addFlags(given, choice))
			}
		}
		answers = longer
	}
	for _, answer := range answers {
		if command := repeatCall(flags, args, answer); len(refusals) > 0 && !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}
	return commands
}

// addFlags adds flags with their values, except a second choice of the source.
func addFlags(given, more []string) []string {
	choosesSource := func(flag string) bool { return replacedFlags[strings.Fields(flag)[0]] != nil }
	return slices.Concat(given, slices.DeleteFunc(slices.Clone(more), func(flag string) bool {
		return slices.Contains(given, flag) || choosesSource(flag) && slices.ContainsFunc(given, choosesSource)
	}))
}

// findChoices returns the choices in the answer of a refusal that consist of flags of this command. Each flag is quoted
// for a shell, together with its value.
func findChoices(flags *pflag.FlagSet, answer string) (choices [][]string) {
	for words := append(shellWord.FindAllString(answer, -1), "or"); len(words) > 0; {
		end := slices.Index(words, "or")
		if choice, ok := groupFlags(flags, words[:end]); ok {
			choices = append(choices, choice)
		}
		words = words[end+1:]
	}
	return choices
}

func groupFlags(flags *pflag.FlagSet, words []string) (grouped []string, ok bool) {
	if strings.HasPrefix(strings.Join(words, " "), "the same command") {
		return nil, true
	}
	if len(words) > 3 && words[0] == "instead" { // "instead of --before,"
		words = words[3:]
	}
	for len(words) > 0 && words[0] != "for" && words[0] != "if" { // an explanation can follow
		name, isFlag := strings.CutPrefix(strings.TrimSuffix(words[0], ","), "--")
		f, length := flags.Lookup(name), 1
		if f != nil && f.NoOptDefVal == "" {
			length = 2
		}
		if !isFlag || f == nil || len(words) < length || placeholder.MatchString(words[length-1]) {
			return nil, false
		}
		grouped, words = append(grouped, strings.TrimSuffix(strings.Join(words[:length], " "), ",")), words[length:]
	}
	return grouped, len(grouped) > 0
}

// repeatCall returns the command line with more flags, and without those that they replace. It never has a password.
func repeatCall(flags *pflag.FlagSet, args, more []string) string {
	dropped := []string{"password"}
	if user, _ := flags.GetString("user"); strings.Contains(user, ":") {
		name, _, _ := strings.Cut(user, ":")
		dropped, more = append(dropped, "user"), append(more, printed.Command("--user", name))
	}
	for _, flag := range more {
		dropped = append(dropped, replacedFlags[strings.Fields(flag)[0]]...)
	}
	kept := []string{os.Args[0]}
	for ; len(args) > 0 && args[0] != "--"; args = args[1:] {
		name, _, hasValue := strings.Cut(args[0], "=")
		name, isFlag := strings.CutPrefix(name, "--")
		if f := flags.Lookup(name); !isFlag || f == nil || !slices.Contains(dropped, f.Name) {
			kept = append(kept, args[0])
		} else if !hasValue && len(args) > 1 {
			args = args[1:]
		}
	}
	return strings.TrimSpace(strings.Join(slices.Concat([]string{printed.Command(kept...)}, more,
		[]string{printed.Command(args...)}), " "))
}
