package capture

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// The bounds of a queue, in bytes. The newest segment can exceed them.
const (
	maxQueued   = 256 << 20
	maxInMemory = 16 << 20
	blockSize   = 4 << 10  // the least that a segment counts, which also bounds their number
	diskReserve = 16 << 20 // stays free, because etcd can use the same disk
	batchSize   = 8 << 20  // up to which waiting segments are sent as one object
)

var errQueueFull = errors.New("capture waits for a store, because its queue is full")

// A queue keeps sealed segments until each store has them: on disk, or in memory while the disk takes none. The
// segments on disk are always the oldest ones, so a kill leaves no hole.
type queue struct {
	dir    string
	files  archive.Store
	stores []string
	free   func(dir string) (int64, error)
	log    *slog.Logger

	uploads *archive.Uploads // gets what is sent; can be nil

	mu       sync.Mutex
	segments []*segment // the oldest first
	diskErr  error      // why some are in memory
}

type segment struct {
	archive.Label
	stream *archive.Stream
	size   int64

	// The mutex of the queue guards these.
	data    []byte   // nil if the segment is on disk
	takenBy []string // stores
}

func (s *segment) key() string { return s.stream.Key(s.Label) }

func newQueue(archive *archive.Archive, dir archive.Queue, log *slog.Logger) (*queue, error) {
	files, err := dir.Open()
	q := &queue{dir: string(dir), files: files, free: disk.Free, log: log}
	for _, store := range archive.Stores {
		q.stores = append(q.stores, store.Name)
	}
	return q, err
}

// load finds the segments of earlier processes. It removes damaged ones, which would spoil those that are sent with
// them. No other goroutine uses the queue yet.
func (q *queue) load(ctx context.Context) {
	local := (&archive.Archive{Queue: archive.Queue(q.dir)}).WithQueue()
	listed := local.List(ctx, nil, 0)
	if listed.Err != nil && ctx.Err() == nil {
		q.log.Error("captured changes may wait in the queue, and cannot be read", "error", listed.Err)
	}
	for _, s := range listed.Streams {
		for _, o := range s.Objects {
			seg := &segment{Label: o.Label, stream: s, size: o.Size}
			if err := local.Check(ctx, s, o); errors.Is(err, archive.ErrDamaged) {
				q.log.Error("writes in the queue are damaged", "error", err)
				q.removeFile(ctx, seg)
			} else {
				q.segments = append(q.segments, seg)
			}
		}
		s.Objects = nil
	}
}

// sweep removes what a killed process was writing.
func (q *queue) sweep(ctx context.Context) {
	sweeper := storage.AsSweeper(q.files.Store)
	for unfinished, err := range sweeper.Unfinished(ctx, "") {
		if err == nil {
			_ = sweeper.Abort(ctx, unfinished) // the next start tries again
		}
	}
}

// skipStored lists the stores from a revision or the oldest segment on, and records which segments they have. A store
// that does not respond may get some twice, which does no harm. No other goroutine uses the queue yet.
func (q *queue) skipStored(ctx context.Context, captured *archive.Archive, after int64) archive.Listing {
	for _, seg := range q.segments {
		after = min(after, seg.First-1)
	}
	listing, cancel := context.WithTimeout(ctx, listTime/4)
	defer cancel()
	listed := captured.List(listing, nil, after)
	for _, store := range q.stores {
		spans := map[string][]archive.Span{}
		for _, s := range listed.Streams {
			spans[s.Name] = s.In(store).Spans()
		}
		q.noteTaken(ctx, store, slices.DeleteFunc(slices.Clone(q.segments), func(seg *segment) bool {
			return !slices.ContainsFunc(spans[seg.stream.Name], seg.IsWithin)
		}))
	}
	return listed
}

// add appends a segment in memory.
func (q *queue) add(s *archive.Stream, l archive.Label, data []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.segments = append(q.segments, &segment{Label: l, stream: s, size: int64(len(data)), data: data})
}

// flush moves segments from memory to the disk, as far as it takes them. It returns the last one moved, or nil.
func (q *queue) flush(ctx context.Context) (last *segment) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, seg := range q.segments {
		if seg.data == nil {
			continue
		}
		err := q.writeFile(ctx, seg)
		if err != nil && q.diskErr == nil {
			q.log.Warn("captured changes wait in memory, and do not survive a restart until a store has them", "error", err)
		}
		if q.diskErr = err; err != nil {
			break
		}
		seg.data, last = nil, seg
	}
	return last
}

func (q *queue) writeFile(ctx context.Context, seg *segment) error {
	if err := disk.MkdirAll(q.dir); err != nil {
		return err
	}
	if free, err := q.free(q.dir); err == nil && free < seg.size+diskReserve {
		return fmt.Errorf("%s has only %s free", q.dir, catalog.Size(free))
	}
	if _, err := q.files.Put(ctx, seg.key(), bytes.NewReader(seg.data)); !errors.Is(err, storage.ErrExists) {
		return err
	}
	return nil
}

func (q *queue) removeFile(ctx context.Context, seg *segment) {
	if seg.data != nil {
		return
	}
	if err := q.files.Delete(context.WithoutCancel(ctx), seg.key()); err != nil {
		q.log.Warn("a file stays in the queue until the next start", "error", err)
	}
}

// remove removes the segments for which isDone returns true, the oldest first. The caller holds mu.
func (q *queue) remove(ctx context.Context, isDone func(*segment) bool) {
	q.segments = slices.DeleteFunc(q.segments, func(seg *segment) bool {
		if !isDone(seg) {
			return false
		}
		q.removeFile(ctx, seg)
		return true
	})
}

// A usage is what segments count against the bounds.
type usage struct{ total, inMemory int64 }

func (u usage) with(seg *segment) usage {
	size := max(seg.size, blockSize)
	if u.total += size; seg.data != nil {
		u.inMemory += size
	}
	return u
}

func (u usage) exceedsBounds() bool { return u.total > maxQueued || u.inMemory > maxInMemory }

// makeRoom keeps the bounds. It gives up only segments that a store has, from which the guard completes the others, and
// never the newest one, which shows them their gap. If that is not enough, it returns errQueueFull.
func (q *queue) makeRoom(ctx context.Context) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	var unstored usage
	var newest *segment
	for _, seg := range q.segments {
		if newest = seg; len(seg.takenBy) == 0 {
			unstored = unstored.with(seg)
		}
	}
	kept := unstored
	q.remove(ctx, func(seg *segment) bool {
		if len(seg.takenBy) == 0 || seg == newest {
			return false
		}
		kept = kept.with(seg)
		return kept.total > maxQueued || seg.data != nil && kept.inMemory > maxInMemory
	})
	if unstored.exceedsBounds() {
		return errQueueFull
	}
	return nil
}

// waitingFor returns the segments that a store has not taken.
func (q *queue) waitingFor(store string) (waiting []*segment) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, seg := range q.segments {
		if !slices.Contains(seg.takenBy, store) {
			waiting = append(waiting, seg)
		}
	}
	return waiting
}

// noteTaken records that a store has segments, and removes those that every store has.
func (q *queue) noteTaken(ctx context.Context, store string, taken []*segment) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, seg := range taken {
		seg.takenBy = append(seg.takenBy, store)
	}
	q.remove(ctx, func(seg *segment) bool { return len(seg.takenBy) == len(q.stores) })
}

// read appends the bytes of a segment. One that cannot be read leaves the queue, so that it holds up no later one. Its
// file stays for the next start.
func (q *queue) read(ctx context.Context, seg *segment, to *bytes.Buffer) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if seg.data != nil {
		to.Write(seg.data)
		return nil
	}
	body, err := q.files.Get(context.WithoutCancel(ctx), seg.key(), 0)
	if err == nil {
		defer body.Close()
		_, err = io.CopyN(to, body, seg.size)
	}
	if err != nil {
		q.segments = slices.DeleteFunc(q.segments, func(other *segment) bool { return other == seg })
		return fmt.Errorf("read %s from the queue: %w", seg.Span, err)
	}
	return nil
}

// logRest logs what the stores lack when capture has ended.
func (q *queue) logRest() {
	for _, store := range q.stores {
		waiting := q.waitingFor(store)
		if len(waiting) == 0 {
			continue
		}
		newest := waiting[len(waiting)-1]
		log := q.log.With("store", store, "first", waiting[0].First, "last", newest.Last, "queue", q.dir)
		if newest.data != nil && len(newest.takenBy) == 0 {
			log.Error("captured changes are not stored, and not all fit on the disk; the next start reads them again, if "+
				"etcd still has them", "error", q.diskErr)
		} else {
			log.Warn("captured changes wait for a store; keep the queue until serve has run again")
		}
	}
}
