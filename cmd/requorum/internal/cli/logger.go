package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
)

// lineLog writes one line for each entry.
type lineLog struct {
	mu     *sync.Mutex
	w      io.Writer
	level  slog.Level
	attrs  []slog.Attr
	format func(slog.Record, []slog.Attr) string // returns "" to leave the entry out
}

func newLineLog(w io.Writer, level slog.Level, format func(slog.Record, []slog.Attr) string) *slog.Logger {
	return slog.New(lineLog{mu: new(sync.Mutex), w: w, level: level, format: format})
}

func (l lineLog) Enabled(_ context.Context, level slog.Level) bool { return level >= l.level }

func (l lineLog) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	line := l.format(r, slices.AppendSeq(slices.Clone(l.attrs), r.Attrs))
	if line == "" {
		return nil
	}
	_, err := fmt.Fprintln(l.w, message.SafeLine(line))
	return err
}

func (l lineLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	l.attrs = slices.Concat(l.attrs, attrs)
	return l
}

func (l lineLog) WithGroup(string) slog.Handler { return l }

// formatEntry returns an entry of a command as "warning: MESSAGE (KEY=VALUE)", or "" if it repeats an earlier one.
func (a *App) formatEntry(r slog.Record, attrs []slog.Attr) string {
	var values []string
	var quoted []error
	for _, attr := range attrs {
		switch value := attr.Value.Any().(type) {
		case progress.FailureNote:
			quoted = append(quoted, value.Err)
			continue
		case error:
			quoted = append(quoted, value)
		}
		values = append(values, attr.String())
	}

	text := labelOf(r.Level) + ": " + r.Message + inParentheses(values)
	if a.repeatsWarning(r.Message, text) {
		return ""
	}
	return a.Shorten(progress.FailureNote{Text: text, Err: errors.Join(quoted...)})
}

func inParentheses(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return " (" + strings.Join(values, ", ") + ")"
}

func labelOf(level slog.Level) string {
	switch {
	case level >= slog.LevelError:
		return "error"
	case level >= slog.LevelWarn:
		return "warning"
	}
	return "log"
}
