package service

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/history"
)

// historyCache shares the last history of a cluster among the parts of the service that only report. Work that writes
// or deletes loads its own.
type historyCache struct {
	backups history.Backups
	last    atomic.Pointer[history.History]
}

// share offers a history to [historyCache.since], if all stores have responded.
func (hc *historyCache) share(h *history.History) {
	if h.Unlisted() == nil {
		hc.last.Store(h)
	}
}

// load lists the stores anew.
func (hc *historyCache) load(ctx context.Context) *history.History {
	h := history.Load(ctx, hc.backups)
	hc.share(h)
	return h
}

// since returns a history that began to load at a time or later.
func (hc *historyCache) since(ctx context.Context, t time.Time) *history.History {
	if h := hc.last.Load(); h != nil && !h.Began.Before(t) {
		return h
	}
	return hc.load(ctx)
}
