package main

import (
	"regexp"
	"slices"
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
		root.SetArgs([]string{verb, "--help", "-v"})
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

func TestHelpOfRestoreHasADozenFlags(t *testing.T) {
	for call, isBrief := range map[string]bool{
		"restore --help": true, "help restore": true, "restore --help -v": false, "help restore -v": false,
	} {
		var out strings.Builder
		if err := run(t.Context(), strings.Fields(call), cli.Streams{Out: &out, Err: &out}); err != nil {
			t.Fatal(err)
		}

		own, _, _ := strings.Cut(out.String(), "Global Flags:")
		flags := regexp.MustCompile(`(?m)^  (-\w,|   ) --`).FindAllString(own, -1)
		if len(flags) <= 12 != isBrief || strings.Contains(own, "--help -v") != isBrief {
			t.Errorf("%s has %d flags:\n%s", call, len(flags), own)
		}
	}
}

// A script can give the same flags to every command on a store.
func TestCommandsOnAStoreTakeTheSameFlags(t *testing.T) {
	root := newRoot(wiring.NewEnv(&cli.App{}, wiring.Build{}))
	diff, _, _ := root.Find([]string{"diff"})
	want := cli.SourceFlags(diff.Flags())

	count := 0
	for todo := root.Commands(); len(todo) > 0; todo = slices.Concat(todo[1:], todo[0].Commands()) {
		got := cli.SourceFlags(todo[0].Flags())
		if got["store"] == nil || todo[0].Name() == "init" { // init creates the keys
			continue
		}
		count++
		for name := range want {
			if got[name] == nil {
				t.Errorf("%s lacks --%s", todo[0].CommandPath(), name)
			}
		}
	}
	if count < 25 || want["identity-file"] == nil || want["endpoints"] == nil {
		t.Errorf("only %d commands and %d flags were compared", count, len(want))
	}
}
