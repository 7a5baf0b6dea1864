package capture

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// extendLocks keeps what new changes need locked for as long as these. That takes requests once in a period of a lock.
func (c *capture) extendLocks(ctx context.Context, d *destination) {
	v, ok := d.Store.Store.(*archive.View)
	if !ok || v.Rule().For == 0 {
		return
	}
	for done := (time.Time{}); timeout.Sleep(ctx, v.ExtensionInterval()) == nil; {
		c.mu.Lock()
		stream := c.stream
		c.mu.Unlock()
		start, _ := v.Rule().Period(time.Now())
		if stream == nil || done.Equal(start) {
			continue
		}
		keys, err := withListTimeout(ctx, func(ctx context.Context) ([]string, error) {
			return c.neededFrom(ctx, v, stream, start)
		})
		err = errors.Join(err, v.Extend(ctx, time.Now(), keys...))
		c.noteExtension(d, err)
		if err == nil || errors.Is(err, storage.ErrDenied) {
			done = start
		}
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("new changes may be locked for longer than the backup that they need", "store", v.Name, "error", err)
		}
	}
}

// neededFrom returns the keys of the older objects that the changes from a moment on need in one store: the last backup
// before it, its line, and the changes in between.
func (c *capture) neededFrom(ctx context.Context, v *archive.View, s *archive.Stream,
	start time.Time) ([]string, error) {
	h := history.Load(ctx, c.Repository)
	b, ok := archive.Listing{Lines: h.Lines}.LockBase(s, h.Snaps, v.Name, start)
	if !ok {
		return nil, cmp.Or(h.SnapsErr, h.LinesErr)
	}

	line, _ := h.Line(b.Line) // LockBase has found it
	keys := []string{b.ManifestKey(), b.DataKey(), b.FactsKey(), catalog.LineKey(line)}
	listed := c.archive.In(v.Name).List(ctx, nil, b.Revision)
	for _, o := range listed.Named(s.Name).Objects {
		if o.Time.Before(start) {
			keys = append(keys, s.Key(o.Label))
		}
	}
	return keys, listed.Err
}

// noteExtension records the result of extending locks. It keeps the first refusal, because each has another request id,
// and ignores an outage, which is reported as such.
func (c *capture) noteExtension(d *destination, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		d.lockErr = nil
	} else if errors.Is(err, storage.ErrDenied) || errors.Is(err, storage.ErrRefused) {
		d.lockErr = cmp.Or(d.lockErr, err)
	}
}
