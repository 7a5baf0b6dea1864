package capture

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
)

// Status is how far capture is.
type Status struct {
	Stored time.Time // of the best store
	Stores []StoreStatus
}

// StoreStatus is how far one store is.
type StoreStatus struct {
	Name string
	// Stored is the last moment that a restore from this store alone was known to reach, or zero.
	Stored   time.Time
	Obstacle error // what keeps it behind now; nil if nothing has failed
	LockErr  error // why the store has refused to extend the locks of what new changes need, or nil
}

// A destination is a store, with what is known about the stream in it.
type destination struct {
	archive.Store
	wake chan struct{} // wakes its uploader; closed after the last segment

	plainVerdict atomic.Pointer[error] // see refusePlain; nil if it is unknown or outdated

	// The mutex of the capture guards these.
	taken     catalog.Moment // the last revision that it should have, and until when the cluster had no later one
	lacks     error          // why a restore from it may not reach that revision, or nil
	uploadErr error          // since the last success
	lockErr   error          // see StoreStatus
	stored    time.Time      // see StoreStatus
}

// follow makes a stream the one that the guard completes. The caller holds mu.
func (c *capture) follow(s *archive.Stream) {
	c.stream, c.start, c.resumed = s, c.checkpoint.Start, c.last
	for _, d := range c.destinations {
		d.taken = catalog.Moment{Revision: c.inheritedBy(d)}
	}
	c.suspect(errors.New("the changes wait for their first backup"), c.destinations...)
}

// inheritedBy returns the revision of an earlier process up to which the queue has nothing more for a store. What that
// process had in memory can be in another store alone. The caller holds mu.
func (c *capture) inheritedBy(d *destination) int64 {
	for _, seg := range c.queue.waitingFor(d.Name) {
		if seg.stream.Name == c.stream.Name {
			return min(c.resumed, seg.First-1)
		}
	}
	return c.resumed
}

// noteWatching records that a session continues a stream.
func (c *capture) noteWatching(s *archive.Stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	signal(c.review)
	if c.watchErr = nil; c.stream == nil {
		c.follow(s)
	}
}

// noteUpload records the result of an attempt to store a batch.
func (c *capture) noteUpload(to *destination, b batch, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if isBack := err == nil && to.uploadErr != nil; isBack {
		signal(c.review)
		c.StoreIsBack()
	}
	to.uploadErr = err
	l := b.label()
	if err != nil || c.stream == nil || c.stream.Name != b[0].stream.Name {
		return
	}
	inherited := c.inheritedBy(to)
	if l.First > to.taken.Revision+1 || inherited > l.Last {
		c.suspect(errors.New("it has missed changes"), to)
	}
	if to.taken.Revision = max(to.taken.Revision, l.Last, inherited); !l.Late {
		to.taken.Time = l.Time
	}
}

// noteProbe records what a session has found out about the cluster.
func (c *capture) noteProbe(p probe) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range c.destinations {
		if p.Revision == d.taken.Revision {
			d.taken.Time = p.Time
		}
	}
}

// suspect lets the guard find out whether stores lack something. The caller holds mu.
func (c *capture) suspect(why error, stores ...*destination) {
	for _, d := range stores {
		d.lacks = fmt.Errorf("store %s: %w", d.Name, why)
	}
	signal(c.review)
}

func (c *capture) currentStatus() (s Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range c.destinations {
		if d.lacks == nil && d.taken.Time.After(d.stored) {
			d.stored = d.taken.Time
		}
		if d.stored.After(s.Stored) {
			s.Stored = d.stored
		}
		s.Stores = append(s.Stores, StoreStatus{d.Name, d.stored, cmp.Or(d.uploadErr, c.watchErr, d.lacks), d.lockErr})
	}
	return s
}
