package cluster

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
)

// Unattended is the [Operator] and the [CommandLine] of a Go program. Notes and warnings go to its log.
type Unattended struct {
	Logger *slog.Logger // nil discards the lines
}

// Log returns the log.
func (u Unattended) Log() *slog.Logger { return cmp.Or(u.Logger, slog.New(slog.DiscardHandler)) }

// Note logs a line, at the level that its label shows.
func (u Unattended) Note(format string, args ...any) {
	if text, isWarning := strings.CutPrefix(fmt.Sprintf(format, args...), "warning: "); isWarning {
		u.Log().Warn(text)
	} else {
		u.Log().Info(text)
	}
}

// Warn logs a warning.
func (u Unattended) Warn(n progress.FailureNote) { u.Log().Warn(n.Text) }

// Progress returns nil, which shows nothing.
func (Unattended) Progress() *progress.Reporter { return nil }

// ConfigFile returns "", because a program has no -c.
func (Unattended) ConfigFile() string { return "" }

// Complete returns the command as it is.
func (Unattended) Complete(c message.Command) message.Command { return c }

// Repeat names the flags, whose options the program must set.
func (Unattended) Repeat(more []message.Flag, _ ...string) string {
	return message.Repeat(more...).String()
}

// Rename offers nothing.
func (Unattended) Rename(string, string, ...string) (message.Choice, bool) {
	return message.Choice{}, false
}
