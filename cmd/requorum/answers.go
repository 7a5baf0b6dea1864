package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/text/safetext"
)

// A call is the command line of this process.
type call struct {
	args  []string
	flags *pflag.FlagSet // of the command, once they are parsed
	began time.Time
}

// shellWord matches a word as [safetext.Command] writes it.
var shellWord = regexp.MustCompile(`(?:\$?'[^']*'|\\'|\S)+`)

// placeholder matches a value that a person has to fill in.
var placeholder = regexp.MustCompile(`^ID\b|[=:]FILE$`)

// replacedFlags are the flags of a call that an answer replaces.
var replacedFlags = map[string][]string{"--at": {"at", "before"}, "--from": {"from"}}

// answerCommands returns the call with the flags that answer its refusals: one command for each choice of the first
// refusal that has a choice. It returns nothing if no flag answers one of them.
func (c call) answerCommands(refusals []agents.Refusal) (commands []string) {
	if len(refusals) == 0 {
		return nil
	}
	answers := [][]string{nil}
	for _, r := range refusals {
		choices := findChoices(c.flags, r.Flag)
		if len(choices) == 0 {
			return nil
		}
		if len(choices) > 1 && len(answers) > 1 {
			for i := range answers { // the same kind of question gets the same answer; the next call asks the others
				if i < len(choices) && len(choices[i]) > 0 && hasFlag(answers[i], choices[i][0]) {
					answers[i] = addFlags(answers[i], choices[i])
				}
			}
			continue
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
		if command := c.repeat(answer); !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}
	return commands
}

// hasFlag reports whether a flag is among the given ones, with any value.
func hasFlag(given []string, flag string) bool {
	return slices.ContainsFunc(given, func(g string) bool { return strings.Fields(g)[0] == strings.Fields(flag)[0] })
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

// repeat returns the command line with more flags, and without dropped or replaced ones. It never has a password,
// and a time such as "5m ago" keeps the meaning that it had when the call began.
func (c call) repeat(more []string, dropped ...string) string {
	flags, args := c.flags, c.args
	dropped = append(dropped, "password")
	if at := flags.Lookup("at"); at != nil && !hasFlag(more, "--at") {
		if ref, _ := state.ParseRef(at.Value.String(), c.began); !ref.Moment.IsZero() {
			more = append(more, "--at "+ref.Moment.Truncate(time.Millisecond).Format(time.RFC3339Nano))
		}
	}
	if user, _ := flags.GetString("user"); strings.Contains(user, ":") {
		name, _, _ := strings.Cut(user, ":")
		dropped, more = append(dropped, "user"), append(more, safetext.Command("--user", name))
	}
	from, _ := flags.GetString("from")
	for _, flag := range more {
		dropped = append(dropped, replacedFlags[strings.Fields(flag)[0]]...)
		if strings.HasPrefix(flag, "--at b") && !strings.HasPrefix(from, "store") { // only a store has backups
			dropped = append(dropped, "from")
		}
	}
	kept := []string{os.Args[0]}
	for ; len(args) > 0 && args[0] != "--"; args = args[1:] {
		name, _, hasValue := strings.Cut(args[0], "=")
		name, isFlag := strings.CutPrefix(name, "--")
		if f := flags.Lookup(name); !isFlag || f == nil || !slices.Contains(dropped, f.Name) {
			kept = append(kept, args[0])
		} else if !hasValue && f.NoOptDefVal == "" && len(args) > 1 {
			args = args[1:]
		}
	}
	return strings.TrimSpace(strings.Join(slices.Concat([]string{safetext.Command(kept...)}, more,
		[]string{safetext.Command(args...)}), " "))
}
