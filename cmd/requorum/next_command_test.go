package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
)

// reported returns the default output of "restore dcs" for an error.
func reported(t *testing.T, err error) string {
	var out strings.Builder
	a := cli.New([]string{"restore", "dcs"}, cli.Streams{Err: &out})
	cmd, _, _ := newRoot(wiring.NewEnv(a, wiring.Build{})).Find(a.Args)
	a.Flags, a.Named = cmd.Flags(), "dcs"
	_ = a.Finish(t.Context(), cmd, err) // which returns err
	return strings.ReplaceAll(out.String(), message.QuoteCommand(os.Args[0]), "requorum")
}

func failedPut(key, cause, try string) error {
	return fmt.Errorf("store off: %w", &storage.Error{Op: "put", Store: "file:///off", Key: key, Advice: try,
		Kind: storage.ErrDenied, Err: &os.PathError{Op: "mkdir", Path: "/off/" + key, Err: errors.New(cause)}})
}

func TestLastLineIsACommand(t *testing.T) {
	broken := failedPut("a", "broken", "")
	refuse := agents.Refusal{}.Offering
	foreign := refuse(message.Repeat(message.Switch("--other-cluster")))
	for _, tc := range []struct {
		err  error
		want string
	}{
		{message.NeedsYes("give --yes"), "restore dcs --yes"},
		{agents.Refusal{Flag: "correct data_dir, or end that process"}, "restore dcs"},
		{refuse(message.Run("rollback")), "rollback dcs"},
		{refuse(message.Repeat(message.Switch("--ignore-quota"))), "check dcs"},
		{errors.Join(foreign, os.ErrClosed), "restore dcs --other-cluster"},
		{fmt.Errorf("plan: %w", foreign), "restore dcs --other-cluster"},
		{broken, "restore dcs"},
		{errors.Join(backup.ErrPartial, broken), "check dcs"},
		{&storage.Error{Kind: storage.ErrFull, Err: os.ErrClosed}, "expire dcs --now"},
		{&restore.Stopped{Err: foreign, Offer: message.Of(message.Paste("requorum rollback c"))}, "rollback c"},
	} {
		if got := reported(t, tc.err); !strings.HasSuffix(got, "  requorum "+tc.want+"\n") {
			t.Errorf("the last line is not requorum %s:\n%s", tc.want, got)
		}
	}
}

func TestRefusalOfStoreHasItsRemedy(t *testing.T) {
	got := reported(t, &storage.Error{Op: "put", Kind: storage.ErrRefused, Advice: "raise the limit"})
	if strings.Contains(got, message.FixCause) || !strings.Contains(got, "first:  raise the limit") {
		t.Errorf("the next step is not the advice of the store:\n%s", got)
	}
}

func TestEachCauseIsPrintedOnce(t *testing.T) {
	got := reported(t, errors.Join(failedPut("a", "read-only, request R1", "look; remount"),
		failedPut("b", "read-only, request R2", "look; remount"), failedPut("c", "immutable", "")))
	for _, word := range []string{"read-only", "remount", "immutable"} {
		if strings.Count(got, word) != 1 {
			t.Errorf("%s is missing or repeated:\n%s", word, got)
		}
	}
}

func TestEachCommandAnswersAllObstacles(t *testing.T) {
	got := reported(t, errors.Join(
		&message.Error{Err: os.ErrClosed, Offer: message.Of(message.Repeat(message.Each("--without", "m2")...))},
		agents.Refusal{}.Offering(message.Repeat(message.Each("--fenced", "m2")...).OnlyIf("m2 is off")),
		agents.Refusal{}.Offering(message.Run("rollback").Keeping("all"), message.Repeat(message.At("b1")).Losing("a key"))))
	const want = `To continue:
  keeps:  all
  requorum rollback dcs
or:
  if:     m2 is off
  loses:  a key
  requorum restore dcs --at b1 --without m2 --fenced m2
`
	if !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s", got)
	}
}

func TestSharedStepsArePrintedOnce(t *testing.T) {
	refuse := func(flag string) error {
		return agents.Refusal{}.Offering(message.After("reset the machines"), message.Repeat(message.Switch(flag)))
	}
	got := reported(t, errors.Join(refuse("--other-ca"), refuse("--other-service-account-key")))
	if strings.Count(got, "reset the machines") != 1 || !strings.Contains(got, "answer: the steps below or --other-ca") {
		t.Errorf("got\n%s", got)
	}
}

func TestTextAroundRefusalsIsPrinted(t *testing.T) {
	refusal := agents.Refusal{What: "a doubt"}.Offering(message.Repeat(message.Switch("--other-ca")))
	for _, err := range []error{
		fmt.Errorf("the cause: %w", refusal),
		fmt.Errorf("%w (%w)", errors.New("the cause"), refusal),
	} {
		got := reported(t, err)
		if !strings.Contains(got, "the cause") || strings.Count(got, "a doubt") != 1 {
			t.Errorf("got\n%s", got)
		}
	}
}
