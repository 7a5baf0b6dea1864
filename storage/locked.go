package storage

import (
	"context"

	"github.com/requorum/requorum/internal/locked"
)

func (s *retrying) IsLocked(ctx context.Context, key string) bool {
	return locked.Is(ctx, s.Store, key)
}

func (b *breaker) IsLocked(ctx context.Context, key string) bool { return locked.Is(ctx, b.Store, key) }

func (p *prefixed) IsLocked(ctx context.Context, key string) bool {
	return locked.Is(ctx, p.inner, p.head+key)
}
