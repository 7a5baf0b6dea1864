package cli

import (
	"context"
	"log/slog"
	"slices"
)

// BriefLog returns a handler that leaves out the ordinary entries that a screen does not show, such as the stages of
// runs. All other entries stay as they are. If detail was asked for, it returns whole.
func BriefLog(a *App, whole slog.Handler) slog.Handler {
	if a.IsDetailed() {
		return whole
	}
	return briefLog{whole}
}

type briefLog struct{ slog.Handler }

func (l briefLog) Handle(ctx context.Context, r slog.Record) error {
	isOrdinary := r.Level < slog.LevelWarn
	if isOrdinary && describeEntry(r, slices.Collect(r.Attrs)) == "" {
		return nil
	}
	return l.Handler.Handle(ctx, r)
}

func (l briefLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return briefLog{l.Handler.WithAttrs(attrs)}
}

func (l briefLog) WithGroup(name string) slog.Handler { return briefLog{l.Handler.WithGroup(name)} }
