package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/text/safetext"
)

func TestHelpIsPlainAndFits(t *testing.T) {
	private := regexp.MustCompile(`(?i)\b(ghost|gate|verdict|barrier|predict|stage|exchange)s?\b`)
	for todo := []*cobra.Command{newRoot(&wiring.Env{App: &cli.App{}})}; len(todo) > 0; todo = append(todo[1:],
		todo[0].Commands()...) {
		var help strings.Builder
		todo[0].SetOut(&help)
		if err := todo[0].Help(); err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(help.String(), "\n") {
			if len([]rune(line)) > safetext.Width || private.MatchString(line) {
				t.Errorf("%s --help has a long line, or a word that it does not explain: %s", todo[0].CommandPath(), line)
			}
		}
	}
}
