package main

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
)

const rootHelp = `requorum backs etcd up, rebuilds a healthy cluster from the backup with one command, and proves that
Patroni, Kubernetes and other clients have come back.

In an outage, run "requorum repair". "requorum status" is another name for "requorum check". docs/concepts.md explains
requorum's own words.

Results go to stdout, messages and progress to stderr. Scripts should use -o json, because the text can change.`

const exitHelp = `Exit codes:
  0 ok                        12 cannot decrypt
  1 error                     13 verification failed
  2 usage or configuration    14 refused for safety; the message names the flag
  3 partly done               15 etcd is healthy but its clients are not
  10 nothing to restore from  130 SIGINT, 143 SIGTERM
  11 another run has the lock
"requorum check" has its own: 0 ok, 1 warning, 2 critical, 3 unknown.
`

// softBreak matches a line break inside a paragraph.
var softBreak = regexp.MustCompile(`(\S)\n(\S)`)

// The sections of cobra's template that list flags.
var (
	localFlags  = regexp.MustCompile(`Flags:\n\{\{\.LocalFlags[^}]*\}\}`)
	globalFlags = regexp.MustCompile(`Global Flags:\n\{\{\.InheritedFlags[^}]*\}\}`)
)

// formatHelp makes the help of all commands fit the screen.
func formatHelp(a *cli.App, root *cobra.Command) {
	template, show := root.UsageTemplate()+"{{if not .HasParent}}\n"+exitHelp+"{{end}}", root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		out := cmd.OutOrStdout()
		width := min(cli.HelpWidth(a, out), message.Width) // longer paragraphs are hard to read

		lines := strings.Split(softBreak.ReplaceAllString(cmd.Long, "$1 $2"), "\n")
		for i, line := range lines {
			lines[i] = strings.ReplaceAll(message.Wrap(line, width), "\n  ", "\n")
		}
		cmd.Long = strings.Join(lines, "\n")

		describe := describeFlagsBriefly
		if a.IsDetailed() {
			describe = describeFlags
		}
		usage := globalFlags.ReplaceAllLiteralString(template, describeGlobalFlags(cmd, width))
		cmd.SetUsageTemplate(localFlags.ReplaceAllLiteralString(usage, describe(cmd, width)))

		// cobra does not wrap its lists of commands.
		var help strings.Builder
		cmd.SetOut(&help)
		show(cmd, args)
		cmd.SetOut(out)
		fmt.Fprint(out, message.Wrap(help.String(), width))
	})
}
