package main

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/message"
)

func TestOnlyLabelsOnAScreenHaveColour(t *testing.T) {
	const (
		plain    = "  ok  a\nwarning: b·[2J\nrequorum: c\nno backups\nok: data\n"
		coloured = "  \x1b[32mok\x1b[0m  a\n\x1b[33mwarning\x1b[0m: b·[2J\n" +
			"\x1b[31mrequorum\x1b[0m: c\nno backups\nok: data\n"
	)
	for _, tc := range []struct {
		name, term, noColor string
		columns             uint16
		want                string
	}{
		{"a screen", "xterm", "", 80, coloured},
		{"NO_COLOR", "xterm", "1", 80, plain},
		{"a dumb terminal", "dumb", "", 80, plain},
		{"the terminal of a script", "xterm", "", 0, plain},
	} {
		t.Setenv("TERM", tc.term)
		t.Setenv("NO_COLOR", tc.noColor)
		device, shown := command.OpenScreen(t, tc.columns)
		a := cli.New(nil, cli.Streams{Out: device, Err: device})

		a.PrintRoutine("  ok  a")
		a.NewReporter(a.Err).Say("warning: b\x1b[2J")
		a.PrintError(message.Usage("c"))
		a.PrintNote("no backups")
		fmt.Fprintln(message.RawWriter(a.Out), "ok: data")

		if got := shown(); got != tc.want {
			t.Errorf("%s shows %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestHelpFitsTheScreen(t *testing.T) {
	calls := []string{"help", "help all"}
	for _, cmd := range newRoot(wiring.NewEnv(&cli.App{}, wiring.Build{})).Commands() {
		calls = append(calls, "help "+cmd.Name())
	}

	for _, call := range calls {
		device, shown := command.OpenScreen(t, 80)
		if err := run(t.Context(), strings.Fields(call), cli.Streams{Out: device, Err: device}); err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(shown(), "\n") {
			if utf8.RuneCountInString(line) > 80 {
				t.Errorf("%s has a long line: %s", call, line)
			}
		}
	}
}
