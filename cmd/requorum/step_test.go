package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
)

// The refusal of a remedy offers the command of that remedy, and its JSON stays out of the output of the repair.
func TestRefusedStepOffersItsOwnCommand(t *testing.T) {
	var out strings.Builder
	a := cli.New([]string{"repair", "-o", "json"}, cli.Streams{Out: &out, Err: io.Discard})
	newRoot(wiring.NewEnv(a, wiring.Build{}))
	a.Output = "json"

	command := message.Run("restore", "dcs").Command.With(message.At("b1"), message.Flag{Name: "--fenced", Value: "m1"})
	step := a.BeginStep(&cli.Step{Command: command, ConfigFile: "r.yaml",
		OfferInstead: func() *message.Offer { return nil }})
	answers := append(message.Each("--fenced", "m1", "m2"), message.At("b2"))
	refusal := agents.Refusal{}.Offering(message.Repeat(answers...))
	code, result := step.EndStep(t.Context(), refusal)

	want := message.QuoteCommand(os.Args[0]) + " -c r.yaml restore dcs --fenced=m1 -o json --fenced m2 --at b2"
	if code != exitcode.Refused || !strings.Contains(string(result), want) || out.Len() > 0 {
		t.Errorf("got exit code %d, the result %s and the output %q; want an offer of %s", code, result, &out, want)
	}
}
