package capture

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sort"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// maxBehind is the longest backlog in revisions. etcd reads all of it under a lock for each 1,000 that it sends.
	maxBehind = 20_000

	probeInterval = 500 * time.Millisecond // between two requests for the cluster's revision
	probeTimeout  = 2 * time.Second        // without a response, after which another member is watched
	idleProbes    = 20                     // after which a watch that is behind, and sends nothing, is ended
	settleTime    = 50 * time.Millisecond  // for which the lookups about new revisions are collected
	lookupTimeout = time.Second            // for these lookups
	leasesAtOnce  = 16

	compactedProbes = 4 // after which a compacted revision that has not arrived counts as gone

	segmentSize    = 4 << 20 // at which a segment ends before its interval, because it grows in memory
	maxUnknownTTLs = 20_000  // further leases without a TTL get the shortest one
)

var errWentBack = errors.New("the cluster lacks revisions that were captured")

// A session is one watch on one member. It first reads the last known revision again, which must be the same.
type session struct {
	*capture
	client *etcd.Client
	member etcd.MemberStatus
	began  time.Time
	own    *archive.Stream
	secret string // of own; see checkpoint
	isNew  bool   // the stream begins with this session

	backlog     int64 // revisions up to this one are received late
	unconfirmed int64 // the first revision that a compaction may have cut short, or 0
	compacted   error // ends the stream unless its last revision still arrives; nil without a compaction
	previous    probe
	idle        int
	health      watchHealth

	complete int64           // the last revision with all of its rows
	digest   string          // of complete; empty if unknown
	current  archive.Receipt // of the last row
	rows     archive.Digest  // of current
	row      []byte

	open      archive.Label  // the complete revisions in the writer; zero before it has begun
	leases    map[int64]bool // of the open segment
	newLeases []int64        // those of them whose TTL is not known yet
}

// A probe is a response of the cluster: everything that was acknowledged before its time is in its revision.
type probe = catalog.Moment

// run returns why the session has ended. It stores what it has received.
func (s *session) run(ctx context.Context) error {
	if err := s.findStart(ctx); err != nil {
		return err
	}
	var readers sync.WaitGroup
	defer readers.Wait()
	reading, stop := context.WithCancelCause(ctx)
	buffer, probes, from := newWatchBuffer(), make(chan probe), s.complete+1
	readers.Go(func() {
		stop(s.client.Watch(reading, s.member.Endpoint, from, func(r *pb.WatchResponse) bool {
			s.health.noteEvents(len(r.Events))
			return buffer.put(reading, r)
		}))
	})
	readers.Go(func() { stop(s.sendProbes(reading, probes)) })
	readers.Go(func() { s.watchAccess(reading) })
	err := s.receive(reading, buffer, probes)
	if stop(err); errors.Is(err, etcd.ErrCompacted) {
		err = fmt.Errorf("revision %d is compacted: %w", s.complete+1, errBroken)
	} else if errors.Is(err, etcd.ErrTooLarge) {
		s.huge = s.complete + 1
		err = fmt.Errorf("the changes from revision %d on are too large for one answer: %w", s.huge, errBroken)
	}
	if cutErr := s.cut(context.WithoutCancel(ctx)); cutErr != nil && !errors.Is(cutErr, errQueueFull) {
		return cutErr
	}
	return err
}

func send[T any](ctx context.Context, to chan<- T, value T) bool {
	select {
	case to <- value:
		return true
	case <-ctx.Done():
		return false
	}
}

// findStart decides where the watch begins.
func (s *session) findStart(ctx context.Context) (err error) {
	if s.backlog, err = s.client.Revision(ctx, s.member.Endpoint, 0); err != nil {
		return err
	}
	id := etcd.HexID(s.member.ClusterID)
	if s.own, s.secret = s.stream, s.checkpoint.Secret; s.own == nil { // only sessions change these
		s.own, s.isNew, s.last, s.tag = s.archive.NewStream(id, s.began), true, s.backlog, ""
		s.secret = rand.Text()

		earlier := archive.ParseStream(s.checkpoint.Stream)
		if earlier != nil && earlier.ClusterID != id {
			s.last = s.findRestored(ctx)
		}
	}
	switch {
	case s.own.ClusterID != id:
		return fmt.Errorf("%w %s, as after a restore: %w", errNewID, id, errBroken)
	case s.backlog < s.last:
		return fmt.Errorf("%w: it is at %d, after %d", errWentBack, s.backlog, s.last)
	case s.backlog-s.last > maxBehind:
		return errFarBehind
	}
	switch err = s.confirm(ctx, s.last); {
	case s.last == 1, s.isNew && (errors.Is(err, errBroken) || s.last == s.huge): // its rows cannot be read again
		s.complete, s.unconfirmed = s.last, s.last+1
		s.accept()
		return nil
	case errors.Is(err, errBroken) && s.tag != "": // a compaction at this very revision can leave all of its rows
		s.compacted, err = err, nil
	case err == nil && !s.isNew && s.tag == "":
		return fmt.Errorf("revision %d cannot be compared: %w", s.last, errBroken)
	}
	s.complete = s.last - 1
	return err
}

// findRestored returns the revision at which a restore has opened the cluster, if that is recent, or else the present
// one. All before it is compacted, so a stream from there continues any backup that is under way.
func (s *session) findRestored(ctx context.Context) int64 {
	isReadable := func(revision int64) bool {
		_, err := s.client.Revision(ctx, s.member.Endpoint, revision)
		return err == nil
	}

	oldest := max(1, s.backlog-maxBehind/2)
	if isReadable(oldest) {
		return s.backlog
	}
	return oldest + int64(sort.Search(int(s.backlog-oldest), func(i int) bool { return isReadable(oldest + int64(i)) }))
}

var errFarBehind = fmt.Errorf("catching up with more than %d revisions would stall etcd: %w", maxBehind, errBroken)

// confirm returns errBroken if a revision is compacted. Old servers then send it without its deletions.
func (s *session) confirm(ctx context.Context, revision int64) error {
	_, err := s.client.Revision(ctx, s.member.Endpoint, max(1, revision-1))
	if errors.Is(err, etcd.ErrCompacted) {
		return fmt.Errorf("revision %d is compacted: %w", revision, errBroken)
	}
	return err
}

// accept makes the watch the continuation of the stream.
func (s *session) accept() {
	if s.isNew {
		s.checkpoint.begin(s.own, s.secret, s.last, s.tag)
	}
	s.Log.Info("saving every change between backups", "member", s.member.Label(), "after", s.last, "stream", s.own.Name)
	s.noteWatching(s.own)
	s.Tried()
}

// sendProbes sends probes. A member that is cut off or lags sends no events, but fails here.
func (s *session) sendProbes(ctx context.Context, to chan<- probe) (err error) {
	limit := probeTimeout
	if len(s.client.Endpoints()) == 1 {
		limit = time.Minute
	}
	for p := (probe{}); err == nil; err = timeout.Sleep(ctx, probeInterval) {
		p.Time = time.Now()
		probing, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("%s does not answer", s.member.Label()))
		p.Revision, err = s.client.Revision(probing, s.member.Endpoint, 0)
		isSlow := probing.Err() != nil
		switch cancel(); {
		case err == nil:
			s.health.noteResponse()
			send(ctx, to, p)
		case !isSlow || !s.health.excusesSlowProbe():
			return err
		}
	}
	return err
}

func (s *session) receive(ctx context.Context, buffer watchBuffer, probes <-chan probe) (err error) {
	tick := time.NewTicker(s.Interval)
	defer tick.Stop()
	var settle <-chan time.Time
	for isDue := false; err == nil; {
		select {
		case <-ctx.Done():
			for err == nil && len(buffer.responses) > 0 { // the cluster may never send them again
				err = s.add(ctx, buffer.take(<-buffer.responses))
			}
			return cmp.Or(err, context.Cause(ctx))
		case r := <-buffer.responses:
			if err = s.add(ctx, buffer.take(r)); settle == nil && (len(s.newLeases) > 0 || s.unconfirmed > 0) {
				settle = time.After(settleTime)
			}
		case p := <-probes:
			err = s.compare(p)
		case <-settle:
			settle, err = nil, s.settle(ctx)
		case <-tick.C:
			isDue = true
		}
		isLarge := s.open.Last > 0 && s.writer.Size() >= segmentSize
		if err == nil && (isDue || isLarge) && s.current.Revision <= s.complete {
			isDue, err = false, s.cut(ctx)
		}
	}
	return err
}

// compare finds out how far the watch is behind.
func (s *session) compare(p probe) error {
	s.backlog, s.previous = max(s.backlog, s.previous.Revision), p
	if s.complete >= s.last {
		s.noteProbe(p)
	}
	switch s.idle++; {
	case s.left.Load() == s.own && s.own.Began.After(p.Time):
		return fmt.Errorf("the clock has stepped back: %w", errBroken)
	case s.left.Load() == s.own:
		return fmt.Errorf("a person has chosen between two writers: %w", errBroken)
	case s.complete >= s.backlog:
		s.idle = 0
	case s.backlog-s.complete > maxBehind+1:
		return errFarBehind
	case s.compacted != nil && s.complete < s.last && s.idle > compactedProbes:
		return s.compacted
	case s.idle > idleProbes:
		return fmt.Errorf("%s does not send revision %d", s.member.Label(), s.complete+1)
	}
	return nil
}

// add writes the events of a response. The revision in its header can be ahead of them.
func (s *session) add(ctx context.Context, response *pb.WatchResponse) (err error) {
	if response.GetHeader().GetClusterId() != s.member.ClusterID {
		return fmt.Errorf("%s belongs to another cluster now", s.member.Label())
	}
	s.idle = 0
	for _, e := range response.Events {
		if revision := e.Kv.ModRevision; revision != s.current.Revision || revision == s.complete {
			if err = s.endRevision(ctx); err == nil {
				err = s.beginRevision(revision)
			}
		}
		if err == nil {
			s.row, err = dbfile.RowOf(s.row, e)
		}
		if err != nil {
			return err
		}
		if s.rows.Add(s.row); s.current.Revision <= s.last {
			continue
		}
		s.writer.Row(s.row, e.Type == mvccpb.DELETE)
		if id := e.Kv.Lease; id != 0 && !s.leases[id] {
			s.leases[id], s.newLeases = true, append(s.newLeases, id)
		}
	}
	if response.Fragment {
		return nil
	}
	return s.endRevision(ctx)
}

func (s *session) beginRevision(revision int64) error {
	if revision != s.complete+1 {
		return fmt.Errorf("%s has sent revision %d after %d: %w", s.member.Label(), revision, s.complete, errBroken)
	}
	now := time.Now()
	// Without recent probes, this process or the member has been stopped.
	isLate := revision <= s.backlog || now.Sub(cmp.Or(s.previous.Time, s.began)) > 3*probeInterval
	s.current, s.rows = archive.Receipt{Revision: revision, Time: now, Late: isLate}, archive.Digest{}
	if revision <= s.last {
		return nil
	}
	if s.open.First == 0 {
		s.open.First, s.leases = revision, map[int64]bool{}
		s.writer.Begin(s.digest)
	}
	if s.writer.Revision(revision, now, isLate); isLate {
		s.unconfirmed = cmp.Or(s.unconfirmed, revision)
	}
	return nil
}

func (s *session) endRevision(ctx context.Context) error {
	if s.current.Revision <= s.complete {
		return nil
	}
	if s.complete, s.digest = s.current.Revision, s.rows.Sum(); s.complete > s.last {
		s.open.Last, s.open.Time, s.open.Late = s.complete, s.current.Time, s.current.Late
		return nil
	}
	if tag := tagOf(s.secret, s.digest); tag != s.tag {
		if err := s.confirm(ctx, s.last); err != nil {
			return err
		}
		if !s.isNew {
			return fmt.Errorf("%w: it has another revision %d", errWentBack, s.last)
		}
		s.tag = tag
	}
	s.accept()
	return nil
}

// settle asks the member for what the events do not show. Without a response, the rows are still better than none.
func (s *session) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if s.unconfirmed > 0 {
		if err := s.confirm(ctx, s.unconfirmed); errors.Is(err, errBroken) {
			s.open = archive.Label{}
			return err
		}
	}
	ttls, errs := make([]int64, len(s.newLeases)), make([]error, len(s.newLeases))
	var group errgroup.Group
	group.SetLimit(leasesAtOnce)
	for i, id := range s.newLeases {
		group.Go(func() error {
			_, ttls[i], errs[i] = s.client.TimeToLive(ctx, id)
			return nil
		})
	}
	_ = group.Wait() // each has its own error
	for i, id := range s.newLeases {
		if errs[i] == nil {
			s.writer.Lease(id, ttls[i])
		} else if len(s.unknownTTLs) < maxUnknownTTLs {
			s.unknownTTLs = append(s.unknownTTLs, id)
		}
	}
	s.unconfirmed, s.newLeases = 0, nil
	return nil
}

// cut passes the complete revisions to the queue. If that is full then, the session ends.
func (s *session) cut(ctx context.Context) error {
	if s.open.Last == 0 {
		return nil
	}
	s.newLeases, s.unknownTTLs = append(s.newLeases, s.unknownTTLs...), nil
	if err := s.settle(ctx); err != nil {
		return err
	}
	label := s.open
	label.Tag, s.open = tagOf(s.secret, s.digest), archive.Label{}
	sealed, err := s.writer.End(s.own, label)
	if err != nil {
		return fmt.Errorf("seal the changes of %s: %w", label.Span, err)
	}
	s.last, s.tag = label.Last, label.Tag
	s.queue.add(s.own, label, sealed)
	s.flush(ctx)
	for _, d := range s.destinations {
		signal(d.wake)
	}
	return s.queue.makeRoom(ctx)
}
