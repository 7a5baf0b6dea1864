// Package capture watches all keys of a cluster, and stores what changes. ../changes/DESIGN.md has the rules.
//
// Three kinds of goroutines share the work, so that none slows another: a session reads the watch, an uploader for each
// store sends segments, and the guard asks for a backup if the stored changes follow none.
package capture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/internal/sys/clock"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

const (
	// retryTime is the pause between two sessions. It also puts a new stream into a later second than the last backup
	// of the history before.
	retryTime = time.Second
	// lastUploadTime is how long stores may take for the last segment when capture ends.
	lastUploadTime = 5 * time.Second
	listTime       = 20 * time.Second
)

// Options configure [Run]. All are needed.
type Options struct {
	Interval   time.Duration
	Connect    func() (*cluster.Client, error)
	Repository *repository.Repository
	Create     func(size int64) (*os.File, error) // an empty file without a name
	NoteFile   string                             // lets the next process continue the stream; its directory is Create's
	// Backup takes a backup, and returns when that has ended in any way. It returns false if another one is under way.
	Backup func(context.Context) bool
	// WentBack records that the cluster lacks captured revisions. It is called again after an error.
	WentBack func(context.Context, *cluster.Client, catalog.Seen) error
	Report   func(Status) // is called once in each interval
	Log      *slog.Logger
}

// Status is how far capture is.
type Status struct {
	// Stored is the last moment at which everything was known to be restorable, or zero.
	Stored   time.Time
	Obstacle error // what keeps changes from a store now, or nil
}

// A capture is the work for one cluster.
type capture struct {
	Options
	archive   *changes.Archive
	uploaders []*uploader
	review    chan struct{} // wakes the guard

	// Only sessions use these.
	note   note
	writer changes.Writer
	last   int64  // the last revision that the uploaders have got, or the start
	tag    string // of last; empty if unknown
	// unanswered are the leases of the stream whose TTL is asked for again at the end of each segment.
	unanswered []int64
	huge       int64     // a revision that is too large to be read, or 0
	compared   time.Time // when the members last had the same data

	mu       sync.Mutex
	stream   *changes.Stream  // nil until a session has confirmed one
	start    int64            // the revision before the stream's first
	stored   map[string]int64 // the last revision of the stream, by store
	reached  catalog.Moment   // by the best store
	access   access
	lacks    error // why the stream follows no backup, or nil
	watchErr error
	status   Status
}

// Run captures until ctx ends.
func Run(ctx context.Context, o Options) {
	c := &capture{Options: o, archive: o.Repository.Changes(), review: make(chan struct{}, 1)}
	var all sync.WaitGroup
	uploading, stopUploads := context.WithCancel(context.WithoutCancel(ctx))
	defer stopUploads()
	for _, store := range c.archive.Stores {
		u := &uploader{store: store, create: o.Create, stored: c.noteStored, log: o.Log, wake: make(chan struct{}, 1)}
		c.uploaders = append(c.uploaders, u)
		all.Go(func() { u.run(uploading) })
	}
	all.Go(func() { c.guard(ctx) })
	all.Go(func() {
		for clock.Sleep(ctx, c.Interval) == nil {
			c.Report(c.currentStatus())
		}
	})
	c.runSessions(ctx)
	for _, u := range c.uploaders {
		close(u.wake)
	}
	defer time.AfterFunc(lastUploadTime, stopUploads).Stop()
	all.Wait()
	_, _ = c.writer.File.Close(), c.note.file.Close() // neither has data that is still needed; each can be nil
}

// runSessions watches one member after the other.
func (c *capture) runSessions(ctx context.Context) {
	for attempt := 0; ctx.Err() == nil; attempt++ {
		began := time.Now()
		err := c.runSession(ctx, attempt)
		c.mu.Lock()
		if ctx.Err() == nil && (c.watchErr == nil || errors.Is(err, errBroken)) {
			c.Log.Warn("the capture of changes is interrupted", "error", err)
		}
		if c.watchErr = err; errors.Is(err, errBroken) {
			c.stream, c.note.Stream, c.unanswered = nil, "", nil
		}
		c.mu.Unlock()
		if errors.Is(err, errBroken) || time.Since(began) < retryTime {
			_ = clock.Sleep(ctx, retryTime) // the loop ends with ctx
		}
	}
}

// errBroken means that the stream cannot be continued, so that a new one begins with a backup.
var errBroken = errors.New("capture begins again with a backup")

// runSession returns why the session has ended.
func (c *capture) runSession(ctx context.Context, attempt int) (err error) {
	if c.writer.File == nil {
		if c.writer.File, err = c.Create(0); err != nil {
			return err
		}
		c.writer.Recipients, c.writer.Trust = c.archive.Recipients, c.archive.Trust
		c.resume(ctx)
	}
	client, err := c.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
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
func (c *capture) chooseMember(ctx context.Context, client *cluster.Client, attempt int) (
	_ *cluster.Client, m cluster.MemberStatus, err error) {
	quick, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	all, err := client.Status(quick)
	usable, rejected := cluster.Choose(all)
	if len(usable) == 0 && err != nil {
		all, _ = client.Status(ctx) // each member has its own error
		usable, rejected = cluster.Choose(all)
	}
	if len(usable) == 0 {
		return nil, m, &cluster.Unusable{Rejected: rejected}
	}
	client, all = client.Majority(all)
	compare := client.CompareRevisions
	if time.Since(c.compared) > reviewTime { // hashes stall the members
		compare, c.compared = client.CompareData, time.Now()
	}
	if d := compare(ctx, all); d.What != "" {
		c.compared = time.Time{}
		return client, d.Agreeing(usable)[0], nil
	}
	return client, usable[attempt%len(usable)], nil
}

// noteWatching records that a session continues a stream.
func (c *capture) noteWatching(s *changes.Stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	signal(c.review)
	if c.watchErr = nil; c.stream == nil {
		c.stream, c.start, c.reached, c.stored = s, c.note.Start, catalog.Moment{Revision: c.last}, map[string]int64{}
		for _, store := range c.archive.Stores {
			c.stored[store.Name] = c.last
		}
		c.suspect(errors.New("the changes wait for their first backup"))
	}
}

// noteStored records that a store has taken an object.
func (c *capture) noteStored(store, stream string, l changes.Label) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stream == nil || c.stream.Name != stream {
		return
	}
	if l.First > c.stored[store]+1 {
		c.suspect(fmt.Errorf("store %s has missed changes", store))
	}
	if c.stored[store] = l.Last; l.Last > c.reached.Revision {
		if c.reached.Revision = l.Last; !l.Late {
			c.reached.Time = l.Time
		}
	}
}

// noteProbe records what a session has found out about the cluster.
func (c *capture) noteProbe(p probe) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.Revision == c.reached.Revision {
		c.reached.Time = p.Time
	}
	if p.access.revision != c.access.revision && p.access.revision > 0 || p.access.enabled != c.access.enabled {
		c.access = p.access
		c.suspect(errUsersChanged)
	}
}

// suspect lets the guard find out whether a backup is needed. The caller holds mu.
func (c *capture) suspect(why error) {
	c.lacks = why
	signal(c.review)
}

func (c *capture) currentStatus() Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lacks == nil && c.reached.Time.After(c.status.Stored) {
		c.status.Stored = c.reached.Time
	}
	c.status.Obstacle = cmp.Or(c.watchErr, c.lacks)
	for _, u := range c.uploaders {
		c.status.Obstacle = cmp.Or(c.status.Obstacle, u.obstacle())
	}
	return c.status
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
