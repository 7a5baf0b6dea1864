package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
)

func TestHelpHasGroups(t *testing.T) {
	for verb, starts := range map[string][]string{
		"restore":      {"\nFlags:\n      --plan ", "\nPatroni:\n      --empty "},
		"backup":       {"\nFlags:\n      --store ", "\nIf etcd needs TLS or a login:\n      --ca "},
		"restore-keys": {"client certificate FILE\n      --cert-key "},
		"serve":        {"\nTemporary files:\n      --spool-dir ", "\nGlobal Flags:\n  -c, ", "\n  -q, --quiet  "},
	} {
		root := newRoot(wiring.NewEnv(&cli.App{}, wiring.Build{}))
		var out strings.Builder
		root.SetOut(&out)
		root.SetArgs([]string{verb, "--help"})
		cmd, err := root.ExecuteC()
		if err != nil {
			t.Fatal(err)
		}

		help := out.String()
		for _, want := range starts {
			if !strings.Contains(help, want) {
				t.Errorf("the help of %s lacks %q:\n%s", verb, want, help)
			}
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			rows := regexp.MustCompile(`(?m)^  (-\w,|   ) --`+f.Name+` `).FindAllString(help, -1)
			if !f.Hidden && len(rows) != 1 {
				t.Errorf("the help of %s has --%s %d times", verb, f.Name, len(rows))
			}
		})
	}
}
