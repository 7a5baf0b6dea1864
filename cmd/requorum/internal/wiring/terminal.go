package wiring

import (
	"fmt"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
)

// terminal is the [cluster.Operator] and the [cluster.CommandLine] of a command.
type terminal struct{ *cli.App }

func (t terminal) Note(format string, args ...any) { t.PrintNote(format, args...) }
func (t terminal) Progress() *progress.Reporter    { return t.Reporter }
func (t terminal) ConfigFile() string              { return t.App.ConfigFile }

func (t terminal) Warn(n progress.FailureNote) {
	text := t.Shorten(n)
	t.Reporter.Aside(func() { fmt.Fprintf(t.Prose(t.Err), "warning: %s\n", text) })
}

func (t terminal) Rename(old, name string, dropped ...string) (message.Choice, bool) {
	return t.RepeatWithOtherCluster(old, name, dropped...)
}
