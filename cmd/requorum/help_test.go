package main

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
)

func TestHelpIsPlainAndFits(t *testing.T) {
	private := regexp.MustCompile(`(?i)\b(ghost|gate|verdict|barrier|predict|stage|exchange)s?\b`)
	a := &cli.App{}
	root := newRoot(wiring.NewEnv(a, wiring.Build{}))
	a.Verbose = true // all flags
	for todo := []*cobra.Command{root}; len(todo) > 0; todo = append(todo[1:], todo[0].Commands()...) {
		var help strings.Builder
		todo[0].SetOut(&help)
		if err := todo[0].Help(); err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(help.String(), "\n") {
			if len([]rune(line)) > message.Width || private.MatchString(line) {
				t.Errorf("%s --help has a long line, or a word that it does not explain: %s", todo[0].CommandPath(), line)
			}
		}
	}
}

func TestShortHelpFitsOneScreen(t *testing.T) {
	listed := regexp.MustCompile(`(?m)^  ([a-z-]+)  `).FindAllStringSubmatch(shortHelp, -1)
	if lines := strings.Count(shortHelp, "\n"); lines > 40 || len(listed) < 8 || len(listed) > 12 {
		t.Errorf("the help has %d lines and %d commands, want at most 40 and about ten", lines, len(listed))
	}
	root := newRoot(wiring.NewEnv(&cli.App{}, wiring.Build{}))
	for _, match := range listed {
		if cmd, _, _ := root.Find(match[1:]); cmd == root {
			t.Errorf("the help lists %s, which is no command", match[1])
		}
	}
}

func TestEveryCommandIsListed(t *testing.T) {
	for call, form := range map[string]string{"help all": "\n  %s ", "man": "\n.SS requorum %s", "__complete ": "%s\t"} {
		var out strings.Builder
		if err := run(t.Context(), strings.Split(call, " "), cli.Streams{Out: &out, Err: io.Discard}); err != nil {
			t.Fatal(err)
		}
		text := strings.ReplaceAll(out.String(), `\-`, "-")
		for _, cmd := range newRoot(wiring.NewEnv(&cli.App{}, wiring.Build{})).Commands() {
			if !cmd.Hidden && !strings.Contains(text, fmt.Sprintf(form, cmd.Name())) {
				t.Errorf("requorum %s lacks %s", call, cmd.Name())
			}
		}
	}
}

func TestPlanIsDryRun(t *testing.T) {
	var check func(*cobra.Command)
	check = func(cmd *cobra.Command) {
		plan, dryRun := cmd.Flag("plan"), cmd.Flag("dry-run")
		if (plan == nil) != (dryRun == nil) || plan != nil && cmd.PreRun == nil { // see cli.AddPlan
			t.Errorf("%s: --plan and --dry-run differ", cmd.CommandPath())
		}
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check(newRoot(wiring.NewEnv(&cli.App{}, wiring.Build{})))
}
