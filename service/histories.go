package service

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/history"
)

// histories shares the last history of a cluster among the parts of the service that only report. Work that writes or
// deletes loads its own.
type histories struct {
	backups history.Backups
	last    atomic.Pointer[history.History]
}

// share offers a history to [histories.since], if all stores have responded.
func (s *histories) share(h *history.History) {
	if h.Unlisted() == nil {
		s.last.Store(h)
	}
}

// load lists the stores anew.
func (s *histories) load(ctx context.Context) *history.History {
	h := history.Load(ctx, s.backups)
	s.share(h)
	return h
}

// since returns a history that began to load at a time or later.
func (s *histories) since(ctx context.Context, t time.Time) *history.History {
	if h := s.last.Load(); h != nil && !h.Began.Before(t) {
		return h
	}
	return s.load(ctx)
}
