package capture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/internal/sys/clock"
	"github.com/requorum/requorum/storage"
)

// A store that is away has at most maxBatches in the spool, and the bytes of as many full ones besides the newest. It
// has a gap after them.
const (
	batchSize  = 8 << 20
	maxBatches = 32

	uploadTime     = 30 * time.Second // for an object, and as long again for each uploadTimeSize bytes
	uploadTimeSize = 1 << 20
)

// An uploader sends segments to one store. Those that wait for it become one object.
type uploader struct {
	store  changes.Store
	create func(int64) (*os.File, error)
	stored func(store, stream string, l changes.Label)
	log    *slog.Logger
	wake   chan struct{} // closed after the last segment

	mu      sync.Mutex
	waiting []*batch // the first one is being sent
	err     error    // since the last success
}

// A batch is an object in the spool.
type batch struct {
	changes.Label
	stream *changes.Stream
	file   *os.File
	size   int64
}

// add takes a segment. It never waits for the store, and drops the last batch if too many wait: the newest changes
// arrive, and show the gap.
func (u *uploader) add(s *changes.Stream, l changes.Label, segment io.Reader) (err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	defer signal(u.wake)
	defer func() { u.err = cmp.Or(err, u.err) }()
	b, n := &batch{Label: l, stream: s}, len(u.waiting)
	switch {
	case n > 1 && u.waiting[n-1].takes(s, l):
		b = u.waiting[n-1]
	case n == maxBatches, n > 1 && totalSize(u.waiting) >= maxBatches*batchSize:
		_ = u.waiting[n-1].file.Close() // its contents are given up
		u.waiting = u.waiting[:n-1]
		fallthrough
	default:
		if b.file, err = u.create(0); err != nil {
			return err
		}
	}
	written, err := io.Copy(io.NewOffsetWriter(b.file, b.size), segment)
	switch {
	case err != nil && b.size == 0:
		return errors.Join(err, b.file.Close())
	case err != nil:
		return err
	case b.size == 0:
		u.waiting = append(u.waiting, b)
	}
	l.First = b.First
	b.Label, b.size = l, b.size+written
	return nil
}

// totalSize returns the bytes of batches. One segment can be much larger than batchSize.
func totalSize(batches []*batch) (size int64) {
	for _, b := range batches {
		size += b.size
	}
	return size
}

func (b *batch) takes(s *changes.Stream, next changes.Label) bool {
	return b.stream.Name == s.Name && next.First == b.Last+1 && b.size < batchSize
}

// run returns when wake is closed, and all batches are sent or ctx has ended.
func (u *uploader) run(ctx context.Context) {
	for range u.wake {
		for b := u.first(); b != nil; b = u.first() {
			err := u.send(ctx, b)
			u.mu.Lock()
			isLast := ctx.Err() != nil
			if u.err = err; err == nil || isLast {
				u.waiting = u.waiting[1:]
				_ = b.file.Close() // its contents are no longer needed
			}
			u.mu.Unlock()
			if err == nil {
				u.stored(u.store.Name, b.stream.Name, b.Label)
			} else if isLast {
				u.log.Error("captured changes are not stored; the next start reads them again, if etcd still has them",
					"store", u.store.Name, "first", b.First, "last", b.Last, "error", err)
			} else {
				_ = clock.Sleep(ctx, retryTime) // the next attempt ends with ctx
			}
		}
	}
}

func (u *uploader) first() *batch {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.waiting) == 0 {
		return nil
	}
	return u.waiting[0]
}

func (u *uploader) send(ctx context.Context, b *batch) error {
	ctx, cancel := context.WithTimeout(ctx, uploadTime*time.Duration(1+b.size/uploadTimeSize))
	defer cancel()
	_, err := u.store.Put(ctx, b.stream.Key(b.Label), io.NewSectionReader(b.file, 0, b.size))
	if errors.Is(err, storage.ErrExists) { // the answer to an earlier attempt was lost
		return nil
	}
	return err
}

func (u *uploader) obstacle() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err == nil {
		return nil
	}
	return fmt.Errorf("store %s: %w", u.store.Name, u.err)
}
