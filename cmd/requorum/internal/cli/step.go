package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/message"
)

// A Step is a part of a command's work that the user could also type as a command, as a remedy of repair.
type Step struct {
	// Command does the same as the step. It is not run: the offers after an error repeat it with further flags.
	Command    message.Command
	ConfigFile string // the -c of Command, or ""
	// OfferInstead returns what replaces the offer of a refusal, or nil.
	OfferInstead func() *message.Offer

	cmd    *cobra.Command // with the verb of Command
	result bytes.Buffer   // what the step prints as JSON
}

// BeginStep returns the app that prints for a step. It shares the terminal and the progress bars with a, and keeps its
// JSON for [App.EndStep].
func (a *App) BeginStep(s *Step) *App {
	s.cmd, _, _ = a.root.Find(strings.Fields(s.Command.Verb)) // the verb is a constant of the program

	own := *a
	own.step, own.said, own.inherited = s, new(sync.Map), nil
	own.call = call{Args: s.words(a), Flags: s.flags(), Began: Now()}
	own.ConfigFile, own.Named, own.isImplied = s.ConfigFile, s.Command.Args[0], false
	own.mayBeMailed = s.cmd.Annotations[ForCron] != "" && !IsTerminal(a.session.stderr)
	if a.UsesFlags() {
		own.UseFlags(own.Named)
	}
	if a.JSON() {
		own.Out = &message.SafeWriter{To: &s.result}
	}
	return &own
}

// EndStep reports the error of a step, as [App.Finish] does. result is nil without -o json.
func (a *App) EndStep(ctx context.Context, err error) (code int, result json.RawMessage) {
	err = a.Finish(ctx, a.step.cmd, err)
	a.Reporter.Close()
	_ = json.NewDecoder(&a.step.result).Decode(&result) // it can be empty
	return ExitCode(err, 0), result
}

// adaptOffer returns the offer after an error with this exit code, and whether it is printed. After a step that is
// partly done, its command continues and names what is left.
func (s *Step) adaptOffer(offer *message.Offer, code int) (_ *message.Offer, isPrinted bool) {
	if code == exitcode.Refused {
		offer = cmp.Or(s.OfferInstead(), offer)
	}
	return offer, code != exitcode.Partly
}

// words returns the command line that offers repeat, with the output flags of the whole command.
func (s *Step) words(whole *App) (words []string) {
	if s.ConfigFile != "" {
		words = []string{"-c", s.ConfigFile}
	}
	words = slices.Concat(words, strings.Fields(s.Command.Verb), s.Command.Args)
	for _, f := range s.Command.Flags {
		if words = append(words, f.Name); f.Value != "" {
			words[len(words)-1] += "=" + f.Value
		}
	}

	if whole.Quiet {
		words = append(words, "--quiet")
	}
	if whole.Verbose {
		words = append(words, "--verbose")
	}
	if whole.JSON() {
		words = append(words, "-o", "json")
	}
	return words
}

// flags returns the flags that the command takes, with the given values. They are bound to no variable, because they
// only decide how an offer is spelled.
func (s *Step) flags() *pflag.FlagSet {
	flags := pflag.NewFlagSet(s.cmd.Name(), pflag.ContinueOnError)
	add := func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "bool":
			flags.Bool(f.Name, false, "")
		case "stringArray":
			flags.StringArray(f.Name, nil, "")
		case "stringSlice":
			flags.StringSlice(f.Name, nil, "")
		default:
			flags.String(f.Name, f.DefValue, "")
		}
		flags.Lookup(f.Name).Annotations = f.Annotations
	}
	s.cmd.LocalFlags().VisitAll(add)
	s.cmd.InheritedFlags().VisitAll(add)

	for _, f := range s.Command.Flags {
		_ = flags.Set(strings.TrimPrefix(f.Name, "--"), cmp.Or(f.Value, "true")) // the command takes its own flags
	}
	_ = flags.Parse(append([]string{"--"}, s.Command.Args...)) // which only keeps the arguments
	return flags
}
