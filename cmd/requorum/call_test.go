package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
)

func TestRepeat(t *testing.T) {
	for _, tc := range []struct{ call, flag, value, want string }{
		{"restore c -y --fenced a", "--fenced", "b", "restore c -y --fenced a --fenced b"},
		{"restore c --fenced a", "--fenced", "a", "restore c --fenced a"},
		{"restore c --rev=7", "--at", "b1", "restore c --at b1"},
		{"restore c --from file:x", "--at", "b1", "restore c --at b1"},
		{"restore c --before k", "--at", "b1@4", "restore c --at b1@4"},
		{"restore c --replace-healthy x", "--replace-healthy", "c", "restore c --replace-healthy c"},
		{"restore c", "--drop-leased", "a or b", "restore c --drop-leased 'a or b'"},
		{"restore c --at now", "--empty", "", "restore c --empty --at 2026-01-02T16:00:00Z"},
		{"restore-keys c -- -k", "--ignore-quota", "", "restore-keys c --ignore-quota -- -k"},
		{"backup c --user me:secret", "--unencrypted", "", "backup c --unencrypted --user me"},
	} {
		args := strings.Fields(tc.call)
		cmd, rest, err := newRoot(wiring.NewEnv(&cli.App{}, wiring.Build{})).Find(args)
		if err != nil || cmd.ParseFlags(rest) != nil {
			t.Fatal(tc.call, err)
		}
		a := cli.New(args, cli.Streams{})
		a.Flags, a.Began = cmd.Flags(), time.Date(2026, 1, 2, 16, 0, 0, 0, time.UTC)
		if got := a.Repeat(message.Each(tc.flag, tc.value)); got != message.QuoteCommand(os.Args[0])+" "+tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

// A suggested command gets the flags that it takes, once, under its own names, and never a password.
func TestSuggestionsInheritFlags(t *testing.T) {
	args := strings.Fields("restore-keys c --store bk --key /a --cert-key k.pem --user me:secret --identity-file id")
	a := cli.New(args, cli.Streams{})
	cmd, rest, err := newRoot(wiring.NewEnv(a, wiring.Build{})).Find(args)
	if err != nil || cmd.ParseFlags(rest) != nil {
		t.Fatal(err)
	}
	a.Flags = cmd.Flags()
	a.UseFlags("c")

	for got, want := range map[string]string{
		a.Mention("get", "c"):               "requorum get c --store bk --identity-file id",
		a.Mention("log", "c"):               "requorum log c --store bk --identity-file id --key k.pem --user me",
		a.Mention("lines accept", "c", "l"): "requorum lines accept c l --store bk --identity-file id --key k.pem --user me",
		a.Mention("config check"):           "requorum check c --store bk --identity-file id --key k.pem --user me",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Only a command gets the configuration of the call. A key that looks like a command stays as it is.
func TestOnlyCommandsGetTheConfiguration(t *testing.T) {
	var out strings.Builder
	a := cli.New(nil, cli.Streams{Err: &out})
	a.ConfigFile = "my.yaml"
	ctx := message.WithCall(t.Context(), a.Complete)

	a.PrintNote("key %q: %s", "requorum backup", message.Mention(ctx, "defrag", "--compact"))

	if want := "key \"requorum backup\": requorum -c my.yaml defrag --compact\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
