package cluster

import (
	"context"
	"sync"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage"
)

// openBuckets are the buckets that the steps of one command share.
type openBuckets struct {
	mu         sync.Mutex
	bySettings map[*config.Store]storage.Store
}

// openStore opens a store. All repositories of c share a bucket, so they share its connections and credentials, and
// read each line, manifest and record once. Every listing still asks the bucket.
func (c *Cluster) openStore(ctx context.Context, settings *config.Store) (storage.Store, error) {
	if settings.File != nil { // a directory remembers by itself that it hangs
		return settings.OpenRetrying(ctx)
	}

	open := c.buckets
	if open == nil {
		open = new(openBuckets)
	}
	open.mu.Lock()
	defer open.mu.Unlock()
	if open.bySettings[settings] == nil {
		s, err := settings.OpenRetrying(ctx)
		if err != nil {
			return nil, err
		}
		if open.bySettings == nil {
			open.bySettings = map[*config.Store]storage.Store{}
		}
		open.bySettings[settings] = archive.NewCachedStore(storage.BreakOnTimeout(s, c.Session.hanging, settings.URL()))
	}
	return open.bySettings[settings], nil
}
