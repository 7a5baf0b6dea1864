// Package capture watches all keys of a cluster, and stores what changes. The rules are in
// internal/archive/DESIGN.md.
//
// Four kinds of goroutines share the work, so that none slows another: a session reads the watch and fills the queue,
// an uploader for each store sends the queue, the guard completes each store, by copies or with a backup, and a
// [Joiner] keeps the stored changes cheap to read.
//
// Its names can change. Programs use package requorum.
package capture

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

const (
	// retryTime is the pause between two sessions. It also puts a new stream into a later second than the last backup
	// of the history before.
	retryTime = time.Second
	// steadyTime is how long a session must have lasted so that its end does not count against its member.
	steadyTime = time.Minute
	// lastUploadTime is how long stores may take for the last segment when capture ends.
	lastUploadTime = 5 * time.Second
	compareTime    = time.Minute // the least between two comparisons of the hashes of the members
	listTime       = 20 * time.Second
)

// Options configure [Run]. All but Create, Listed, Tried and StoreIsBack are needed.
type Options struct {
	Interval   time.Duration
	Connect    func() (*etcd.Client, error)
	Repository *repository.Repository
	Queue      archive.Queue
	Machine    string // its name is stored with the changes
	// Create is [Joiner.Create].
	Create func(size int64) (*os.File, error)
	// Listed delivers each history that the service has loaded, so that the guard need not list the stores again.
	Listed <-chan *history.History
	// Backup takes a backup, and returns when that has ended in any way. It returns false if another one is under way.
	Backup func(context.Context) bool
	// WentBack records that the cluster lacks captured revisions. It is called again after an error.
	WentBack func(context.Context, *etcd.Client, catalog.Seen) error
	Report   func(Status) // is called once in each interval
	// Tried is called whenever a watch has begun, or has failed. A backup after that needs no second one as a base.
	Tried func()
	// StoreIsBack is called when a store takes changes again after a failure. It must not block.
	StoreIsBack func()
	Log         *slog.Logger
}

// A capture is the work for one cluster.
type capture struct {
	Options
	archive      *archive.Archive
	queue        *queue
	checkpoint   checkpoint
	destinations []*destination
	review       chan struct{} // wakes the guard
	uploaded     chan struct{} // wakes the joiner

	restart context.CancelFunc
	decided encryptionCheck // only the guard uses this

	// Only sessions use these.
	writer archive.SegmentWriter
	last   int64  // the last revision that the queue has got, or the start
	tag    string // of last; empty if unknown
	// unknownTTLs are the leases of the stream whose TTL is asked for again at the end of each segment.
	unknownTTLs []int64
	huge        int64     // a revision that is too large to be read, or 0
	compared    time.Time // when the members last had the same data

	left atomic.Pointer[archive.Stream] // a stream that must end, because no new backup belongs to it

	mu       sync.Mutex
	stream   *archive.Stream // nil until a session has begun one
	start    int64           // the revision before the stream's first
	resumed  int64           // its last revision when this process took it over
	access   access
	watchErr error
}

var errNotBegun = errors.New("the watch has not begun")

// Run captures until ctx ends.
func Run(ctx context.Context, o Options) {
	for ctx.Err() == nil { // see followEncryption
		q, err := newQueue(o.Repository.Changes(), o.Queue, o.Log)
		if err != nil {
			o.Log.Error("cannot save changes", "error", err)
			return
		}
		run(ctx, o, q)
	}
}

func run(ctx context.Context, o Options, q *queue) {
	if o.Tried == nil {
		o.Tried = func() {}
	}
	if o.StoreIsBack == nil {
		o.StoreIsBack = func() {}
	}
	c := &capture{Options: o, archive: o.Repository.Changes(), queue: q, review: make(chan struct{}, 1),
		uploaded: make(chan struct{}, 1), watchErr: errNotBegun}
	c.archive.Uploads = new(archive.Uploads)
	q.uploads = c.archive.Uploads
	ctx, c.restart = context.WithCancel(ctx)
	defer c.restart()
	c.archive.Recipients = c.chooseRecipients(ctx)
	c.writer.Recipients, c.writer.Trust, c.writer.Machine = c.archive.Recipients, c.archive.Trust, o.Machine
	for _, store := range c.archive.Stores {
		c.destinations = append(c.destinations, &destination{Store: store, wake: make(chan struct{}, 1)})
	}
	c.resume(ctx)
	defer c.checkpoint.file.Close() // it is synced; it can be nil

	var all sync.WaitGroup
	uploading, stopUploads := context.WithCancel(context.WithoutCancel(ctx))
	defer stopUploads()
	isEnding := func() bool { return ctx.Err() != nil }
	for _, d := range c.destinations {
		signal(d.wake)
		all.Go(func() { c.upload(uploading, d, isEnding) })
		all.Go(func() { c.extendLocks(ctx, d) })
	}
	all.Go(func() { c.guard(ctx) })
	all.Go(func() { c.joinRegularly(ctx) })
	all.Go(func() {
		for timeout.Sleep(ctx, c.Interval) == nil {
			c.Report(c.currentStatus())
			c.noteSeen()
			c.flush(ctx) // the disk may have room again
		}
	})
	c.runSessions(ctx)
	for _, d := range c.destinations {
		close(d.wake)
	}
	defer time.AfterFunc(lastUploadTime, stopUploads).Stop()
	all.Wait()
	c.flush(ctx)
	q.logRest()
}

// flush writes the queue to the disk, also after ctx has ended.
func (c *capture) flush(ctx context.Context) {
	if last := c.queue.flush(context.WithoutCancel(ctx)); last != nil {
		c.checkpoint.advance(last)
	}
}

// runSessions watches the best member, and the next one whenever a session fails early.
func (c *capture) runSessions(ctx context.Context) {
	for attempt := 0; ctx.Err() == nil; {
		began := time.Now()
		err := c.runSession(ctx, attempt)
		c.Tried()
		c.noteSeen()
		c.mu.Lock()
		isNews := c.watchErr == nil || errors.Is(c.watchErr, errNotBegun) || errors.Is(err, errBroken)
		if ctx.Err() == nil && isNews {
			c.logInterruption(err)
		}
		if c.watchErr = err; errors.Is(err, errBroken) {
			c.stream, c.unknownTTLs = nil, nil
		}
		c.mu.Unlock()
		_, isDown := errors.AsType[*etcd.Unusable](err)
		if attempt++; isDown || errors.Is(err, errNewID) || time.Since(began) > steadyTime {
			attempt = 0 // the best member, which is a typed one if possible
		}
		if errors.Is(err, errBroken) || time.Since(began) < retryTime {
			_ = timeout.Sleep(ctx, retryTime) // the loop ends with ctx
		}
	}
}

// logInterruption logs why a session has ended. A new cluster id is no fault of the capture, and the service reports it
// unless a restore explains it.
func (c *capture) logInterruption(err error) {
	if errors.Is(err, errNewID) {
		c.Log.Info("etcd has a new cluster ID, which is normal after a restore")
		return
	}
	c.Log.Warn("cannot save changes", "error", err)
}

// errBroken means that the stream cannot be continued, so that a new one begins with a backup.
var errBroken = errors.New("capture restarts by itself, with a new backup")

// errNewID means that another cluster responds than before, as after a restore. The id follows it.
var errNewID = errors.New("the cluster has the new id")

// runSession returns why the session has ended.
func (c *capture) runSession(ctx context.Context, attempt int) (err error) {
	if err := c.queue.makeRoom(ctx); err != nil {
		return err
	}
	client, err := c.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	client.Follow(ctx)
	began := time.Now()
	client, member, err := c.chooseMember(ctx, client, attempt)
	if err != nil {
		return err
	}
	s := &session{capture: c, client: client, member: member, began: began}
	if err = s.run(ctx); !errors.Is(err, errWentBack) {
		return err
	}
	fall := catalog.Seen{ClusterID: s.own.ClusterID, Revision: min(s.backlog, c.last-1), Time: time.Now()}
	if recordErr := c.WentBack(ctx, client, fall); recordErr != nil {
		return fmt.Errorf("%w: %w", err, recordErr)
	}
	return fmt.Errorf("%w: %w", err, errBroken)
}

// chooseMember returns a member that agrees with the others, and a client of only their cluster.
// It waits for slow ones only if no other can be used.
func (c *capture) chooseMember(ctx context.Context, client *etcd.Client, attempt int) (
	_ *etcd.Client, m etcd.MemberStatus, err error) {
	quick, cancel := context.WithTimeout(ctx, probeInterval)
	defer cancel()
	all, err := client.Status(quick)
	usable, rejected := etcd.Choose(all)
	if len(usable) == 0 && err != nil {
		all, _ = client.Status(ctx) // each member has its own error
		usable, rejected = etcd.Choose(all)
	}
	if len(usable) == 0 {
		return nil, m, &etcd.Unusable{Rejected: rejected}
	}
	client, all = client.Majority(all)
	compare := client.CompareRevisions
	if time.Since(c.compared) > compareTime { // hashes stall the members
		compare, c.compared = client.CompareData, time.Now()
	}
	if d := compare(ctx, all); d.What != "" {
		c.compared = time.Time{}
		return client, d.Agreeing(usable)[0], nil
	}
	return client, usable[attempt%len(usable)], nil
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
