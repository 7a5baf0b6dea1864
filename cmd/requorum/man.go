package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
)

// newManCommand returns the hidden command that writes the manual page for packages.
func newManCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:    "man",
		Short:  "Write the manual page requorum(1)",
		Hidden: true,
		Args:   a.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			writeManual(a.Out, cmd.Root())
			return nil
		},
	}
}

// writeManual writes one page about all commands, in the format of man(7).
func writeManual(w io.Writer, root *cobra.Command) {
	fmt.Fprintf(w, ".TH REQUORUM 1 \"\" \"requorum %s\"\n.SH NAME\nrequorum \\- %s\n", roff(root.Version),
		roff(root.Short))
	fmt.Fprintf(w, ".SH SYNOPSIS\n.B requorum\n.I COMMAND\n[\\fIARGUMENT\\fR ...] [\\fIFLAG\\fR ...]\n")
	fmt.Fprintf(w, ".SH DESCRIPTION\n.nf\n%s\n.fi\n.SH GLOBAL FLAGS\n", roff(rootHelp))
	writeManualFlags(w, root.PersistentFlags())
	for _, group := range root.Groups() {
		fmt.Fprintf(w, ".SH %s\n", strings.ToUpper(roff(strings.TrimSuffix(group.Title, ":"))))
		for _, cmd := range root.Commands() {
			if cmd.GroupID == group.ID {
				writeManualCommand(w, cmd)
			}
		}
	}
	fmt.Fprintf(w, ".SH EXIT STATUS\n.nf\n%s\n.fi\n", roff(exitHelp))
	fmt.Fprintf(w, ".SH FILES\n.TP\n.I /etc/requorum/requorum.yaml\nthe configuration\n.TP\n.I "+
		"/usr/share/doc/requorum\nthe complete manual\n")
}

func writeManualCommand(w io.Writer, cmd *cobra.Command) {
	if cmd.Hidden {
		return
	}
	fmt.Fprintf(w, ".SS %s\n%s.\n", roff(strings.TrimSuffix(cmd.UseLine(), " [flags]")),
		roff(strings.TrimSuffix(cmd.Short, ".")))
	for paragraph := range strings.SplitSeq(cmd.Long, "\n\n") {
		fmt.Fprintf(w, ".PP\n%s\n", roff(paragraph))
	}
	writeManualFlags(w, cmd.LocalNonPersistentFlags())
	for _, sub := range cmd.Commands() {
		writeManualCommand(w, sub)
	}
}

func writeManualFlags(w io.Writer, flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, meaning := pflag.UnquoteUsage(f)
		short := ""
		if f.Shorthand != "" {
			short = "-" + f.Shorthand + ", "
		}
		fmt.Fprintf(w, ".TP\n\\fB%s\\fR \\fI%s\\fR\n%s\n", roff(short+"--"+f.Name), roff(value), roff(meaning))
	})
}

// roff escapes text for roff, in which backslashes, hyphens, and dots and quotes at the beginning of a line have a
// meaning.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, ".") || strings.HasPrefix(line, "'") {
			lines[i] = `\&` + line
		}
	}
	return strings.Join(lines, "\n")
}
