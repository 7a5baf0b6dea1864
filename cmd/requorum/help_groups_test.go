package main

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
)

func TestRestoreHelpHasGroups(t *testing.T) {
	root := newRoot(&wiring.Env{App: &cli.App{}})
	var out strings.Builder
	root.SetOut(&out)
	root.SetArgs([]string{"restore", "--help"})
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	help := out.String()
	if !strings.Contains(help, "\nFlags:\n      --plan ") || !strings.Contains(help, "\nPatroni:\n      --empty ") {
		t.Errorf("the flags are not grouped, with the ordinary ones first:\n%s", help)
	}
	restore, _, err := root.Find([]string{"restore"})
	if err != nil {
		t.Fatal(err)
	}
	restore.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !strings.Contains(help, " --"+f.Name+" ") {
			t.Errorf("the help lacks --%s", f.Name)
		}
	})
}
