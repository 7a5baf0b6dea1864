package demo

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// The key that is written between the backup and the disaster.
const (
	lateKey   = "/app/invoice"
	lateValue = "paid"
)

// A capturer is the running capture.
type capturer struct {
	watches atomic.Bool
	stored  atomic.Int64 // Unix milliseconds; all earlier changes are in the store
	stop    func()       // ends the capture and waits for it; can be called again
}

func startCapture(ctx context.Context, p Product) *capturer {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	c := &capturer{stop: func() {
		cancel()
		running.Wait()
	}}
	running.Go(func() {
		p.Capture(ctx, func() { c.watches.Store(true) }, func(t time.Time) { c.stored.Store(t.UnixMilli()) })
	})
	return c
}

// awaitWatch waits until the capture would continue a backup.
func (d *demo) awaitWatch(ctx context.Context) error {
	return d.until(ctx, "the capture to begin", func(context.Context) (bool, error) {
		return d.capture.watches.Load(), nil
	})
}

// writeLateKey writes a key after the backup, and waits until it is captured.
func (d *demo) writeLateKey(ctx context.Context) error {
	d.step("Somebody writes %s. No backup has it, but requorum captures changes each second.", lateKey)
	put, err := d.client.Put(ctx, lateKey, lateValue)
	if err != nil {
		return fmt.Errorf("write %s: %w", lateKey, err)
	}
	d.late.Revision, d.late.Time = put.Header.Revision, time.Now()
	return d.until(ctx, "the capture of "+lateKey, func(context.Context) (bool, error) {
		return d.capture.stored.Load() > d.late.Time.UnixMilli(), nil
	})
}

func (d *demo) checkLateKey(ctx context.Context) error {
	got, err := d.client.Get(ctx, lateKey)
	if err != nil {
		return err
	}
	d.check("the key from after the backup is back",
		len(got.Kvs) == 1 && string(got.Kvs[0].Value) == lateValue && got.Kvs[0].ModRevision == d.late.Revision,
		"%s, written %.1f s before the disaster", lateKey, d.disaster.Sub(d.late.Time).Seconds())
	return nil
}
