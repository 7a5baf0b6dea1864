package main

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
)

var update = flag.Bool("update", false, "write docs/reference/commands.md anew")

const (
	reference = "../../docs/reference/commands.md"
	generated = "<!-- From here on written by `go test ./cmd/requorum -update`. -->\n"
)

// TestReferenceIsWhole compares docs/reference/commands.md with the existing commands and flags.
func TestReferenceIsWhole(t *testing.T) {
	b, err := os.ReadFile(reference)
	if err != nil {
		t.Fatal(err)
	}
	prose, have, ok := strings.Cut(string(b), generated)
	if !ok {
		t.Fatalf("%s has lost the line %q", reference, generated)
	}
	root := newRoot(wiring.NewEnv(&cli.App{}, wiring.Build{}))
	var want strings.Builder
	for _, shared := range sharedFlags {
		want.WriteString("\n### " + shared.title + " flags\n" + flagTable + shared.usualRows(root))
	}
	for _, g := range root.Groups() {
		for _, c := range root.Commands() {
			if c.GroupID == g.ID {
				document(&want, c)
			}
		}
	}
	if *update {
		if err := os.WriteFile(reference, []byte(prose+generated+want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if have != want.String() {
		t.Errorf("%s is not what the commands say; run go test ./cmd/requorum -update and read the difference\n%s",
			reference, firstDifference(have, want.String()))
	}
	root.PersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !strings.Contains(prose, "`--"+f.Name+"`") && !strings.Contains(prose, "`--"+f.Name+" ") {
			t.Errorf("%s does not explain the global flag --%s", reference, f.Name)
		}
	})
	for line := range strings.Lines(exitHelp) {
		for word := range strings.FieldsSeq(line) {
			if strings.Trim(word, "0123456789") == "" && len(word) > 1 && !strings.Contains(prose, "| "+word+" |") {
				t.Errorf("%s does not explain the exit code %s", reference, word)
			}
		}
	}
}

// A sharedGroup has flags that many commands share. The page explains them once, as the command diff has them.
type sharedGroup struct {
	title string
	names []string
}

var sharedFlags = []sharedGroup{
	{"Store", []string{"store", "path"}},
	{"Identity", []string{"identity-file", "signer"}},
	{"Spool", []string{"spool-dir", "allow-tmpfs-spool"}},
	{"Cluster", []string{"endpoints", "ca", "cert", "key", "server-name", "username", "user", "password-file",
		"recipient"}},
}

const flagTable = "\n| flag | default | meaning |\n| --- | --- | --- |\n"

// rows returns the rows of those flags of the group that a command has.
func (g sharedGroup) rows(c *cobra.Command) (rows string) {
	for _, name := range g.names {
		if f := c.Flags().Lookup(name); f != nil && !f.Hidden {
			rows += flagRow(f)
		}
	}
	return rows
}

func (g sharedGroup) usualRows(root *cobra.Command) string {
	diff, _, _ := root.Find([]string{"diff"})
	return g.rows(diff)
}

func flagRow(f *pflag.Flag) string {
	name, about := pflag.UnquoteUsage(f)
	flag := strings.TrimSpace("--" + f.Name + " " + name)
	if f.Shorthand != "" {
		flag = "-" + f.Shorthand + ", " + flag
	}
	def := ""
	if f.DefValue != "" && f.DefValue != "false" && f.DefValue != "[]" && f.DefValue != "0s" {
		def = "`" + f.DefValue + "`"
	}
	return fmt.Sprintf("| `%s` | %s | %s |\n", cell(flag), cell(def), cell(about))
}

// document writes what a person needs to know of a command and those below it.
func document(w *strings.Builder, c *cobra.Command) {
	if c.Hidden {
		return
	}
	fmt.Fprintf(w, "\n### `%s`\n\n", c.CommandPath())

	verb, _, _ := strings.Cut(c.Short, " ")
	if isRestated := strings.HasPrefix(c.Long, verb+"s "); !isRestated {
		fmt.Fprintf(w, "%s.\n\n", strings.TrimSuffix(c.Short, "."))
	}
	if c.Long != "" {
		fmt.Fprintf(w, "%s\n\n", markdown(c.Long))
	}
	if c.Runnable() {
		fmt.Fprintf(w, "```\n%s\n```\n", c.UseLine())
	}
	explained := []string{"help", "dry-run"} // in the head of the page
	var links []string
	for _, shared := range sharedFlags {
		if shared.rows(c) == shared.usualRows(c.Root()) {
			explained = append(explained, shared.names...)
			links = append(links, fmt.Sprintf("[%s](#%[1]s-flags)", strings.ToLower(shared.title)))
		}
	}
	if len(links) > 0 {
		fmt.Fprintf(w, "\nShared flags: %s.\n", strings.Join(links, ", "))
	}
	var rows strings.Builder
	c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !slices.Contains(explained, f.Name) {
			rows.WriteString(flagRow(f))
		}
	})
	if rows.Len() > 0 {
		w.WriteString(flagTable + rows.String())
	}
	for _, sub := range c.Commands() {
		document(w, sub)
	}
}

// markdown returns the help of a command for a page. The indented lines at the end of a paragraph become a block.
func markdown(help string) string {
	var blocks []string
	for paragraph := range strings.SplitSeq(help, "\n\n") {
		prose, indented, hasBlock := strings.Cut("\n"+paragraph, "\n  ")
		if prose != "" {
			blocks = append(blocks, wrap(prose))
		}
		if hasBlock {
			blocks = append(blocks, "    "+strings.ReplaceAll(indented, "\n", "\n  "))
		}
	}
	return strings.Join(blocks, "\n\n")
}

// wrap breaks a paragraph at 120 columns.
func wrap(paragraph string) string {
	var b strings.Builder
	column := 0
	for word := range strings.FieldsSeq(paragraph) {
		length := utf8.RuneCountInString(word)
		switch {
		case column == 0:
		case column+1+length > 120:
			b.WriteByte('\n')
			column = 0
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += length
	}
	return b.String()
}

func cell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }

func firstDifference(a, b string) string {
	x, y := strings.Split(a, "\n"), strings.Split(b, "\n")
	for i := range min(len(x), len(y)) {
		if x[i] != y[i] {
			return fmt.Sprintf("the file says  %q\nthe command is %q", x[i], y[i])
		}
	}
	return "one of them is longer"
}

var (
	fenced   = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	typed    = regexp.MustCompile("(?m)(?:^ *| -- /)requorum +([^\n#;&|)]+)")
	quoted   = regexp.MustCompile("`requorum +([^`\n#;&|)]+)`")
	argument = regexp.MustCompile(`'[^']*'|"[^"]*"|\S+`)
)

// Every command in the manual exists, with its flags.
func TestCommandsOfTheManual(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, page := range append(pages, "../../README.md", "../../docs/alerts.md") {
		if page == reference { // it has synopses, and TestReferenceIsWhole checks it
			continue
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		commands := quoted.FindAllSubmatch(text, -1)
		for _, block := range fenced.FindAll(text, -1) {
			joined := bytes.ReplaceAll(block, []byte("\\\n"), nil)
			commands = append(commands, typed.FindAllSubmatch(joined, -1)...)
		}
		for _, c := range commands {
			found++
			root := newRoot(wiring.NewEnv(&cli.App{}, wiring.Build{}))
			cmd, rest, err := root.Find(cli.MarkBarePrefix(root, argument.FindAllString(string(c[1]), -1)))
			if err == nil {
				err = cmd.ParseFlags(rest)
			}
			if cmd == root {
				t.Errorf("%s: requorum %s: there is no such command", page, c[1])
			} else if err != nil {
				t.Errorf("%s: requorum %s: %v", page, c[1], err)
			}
		}
	}
	if found < 100 {
		t.Errorf("only %d commands were found", found)
	}
}
