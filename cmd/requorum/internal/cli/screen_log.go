package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/text/safetext"
)

// ScreenLog returns the log of a service for a person who watches it. It returns nil unless stderr is a screen, and no
// detail was asked for.
func (a *App) ScreenLog(level slog.Level) *slog.Logger {
	if screenWidth(a.session.stderr) == 0 || a.IsDetailed() {
		return nil
	}
	return slog.New(screenLog{mu: new(sync.Mutex), w: a.Prose(a.Err), level: level})
}

// screenLog writes "TIME TEXT: KEY=VALUE". It leaves out the stages of runs. Warnings and errors stay whole.
type screenLog struct {
	mu    *sync.Mutex
	w     io.Writer
	level slog.Level
	attrs []slog.Attr
}

// detailKeys are the attributes that a screen does not show of an ordinary event.
var detailKeys = []string{"run", "due", "late", "attempt", "stream", "after", "role", "version"}

// lineBreak matches the end of a line in an error, with the indent of the next one.
var lineBreak = regexp.MustCompile(`\n *`)

func (l screenLog) Enabled(_ context.Context, level slog.Level) bool { return level >= l.level }

func (l screenLog) Handle(_ context.Context, r slog.Record) error {
	isOrdinary := r.Level < slog.LevelWarn

	var values []string
	for _, a := range slices.AppendSeq(slices.Clone(l.attrs), r.Attrs) {
		switch {
		case isOrdinary && a.Key == stageKey:
			return nil
		case isOrdinary && slices.Contains(detailKeys, a.Key):
		case a.Key != "" && a.Value.String() != "":
			values = append(values, a.Key+"="+lineBreak.ReplaceAllString(a.Value.Resolve().String(), " "))
		}
	}

	text := r.Message
	if !isOrdinary {
		text = labelOf(r.Level) + ": " + text
	}
	if len(values) > 0 {
		text += ": " + strings.Join(values, ", ")
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	_, err := fmt.Fprintln(l.w, r.Time.Format(time.TimeOnly), safetext.Line(text))
	return err
}

func (l screenLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	l.attrs = slices.Concat(l.attrs, attrs)
	return l
}

func (l screenLog) WithGroup(string) slog.Handler { return l }
