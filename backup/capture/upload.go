package capture

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/repository"
)

// uploadTime returns how long a store may take for so many bytes: half a minute, and as long again for each MiB.
func uploadTime(size int64) time.Duration { return 30 * time.Second * time.Duration(1+size>>20) }

// A batch is consecutive segments of one stream, which become one object.
type batch []*segment

// nextBatch returns the oldest segments that a store lacks, or nothing.
func (q *queue) nextBatch(store string) batch {
	waiting, size := q.waitingFor(store), int64(0)
	for i, seg := range waiting {
		if size += seg.size; i == 0 {
			continue
		}
		follows := seg.stream.Name == waiting[i-1].stream.Name && seg.First == waiting[i-1].Last+1
		if !follows || size > batchSize {
			return waiting[:i]
		}
	}
	return waiting
}

func (b batch) label() archive.Label {
	l := b[len(b)-1].Label
	l.First = b[0].First
	return l
}

// send stores a batch.
func (q *queue) send(ctx context.Context, store archive.Store, b batch) error {
	var object bytes.Buffer
	for _, seg := range b {
		if err := q.read(ctx, seg, &object); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, uploadTime(int64(object.Len())))
	defer cancel()
	key := b[0].stream.Key(b.label())
	_, err := store.Put(ctx, key, bytes.NewReader(object.Bytes()))
	if err != nil && !errors.Is(err, storage.ErrExists) { // it exists if the response to an earlier attempt was lost
		return err
	}
	q.uploads.Add(key, object.Bytes())
	q.noteTaken(ctx, store.Name, b)
	return nil
}

// upload sends the queue to one store. It returns when wake is closed and all is sent, or after ctx has ended.
// Once isEnding is true, it also asks a store that has just failed.
func (c *capture) upload(ctx context.Context, to *destination, isEnding func() bool) {
	var err error
	for range to.wake {
		for b := c.queue.nextBatch(to.Name); len(b) > 0; b = c.queue.nextBatch(to.Name) {
			if err != nil { // attempts stay small, and use one key, until the store is back
				b = b[:1]
			}
			sending := ctx
			if isEnding() {
				sending = storage.WithUrgency(ctx)
			}

			err = c.refusePlain(sending, to, b)
			if errors.Is(err, repository.ErrPlainText) {
				c.withhold(ctx, to, b, err)
				continue
			}
			if err == nil {
				err = c.queue.send(sending, to.Store, b)
			}

			c.noteUpload(to, b, err)
			if err == nil {
				c.checkpoint.advance(b[len(b)-1])
				signal(c.uploaded)
			} else if timeout.Sleep(ctx, retryTime) != nil {
				return
			}
		}
	}
}

// Deliver tries once to send a queue that no capture uses, as on a replica that no longer leads. It sends no request
// if the queue is empty.
func Deliver(ctx context.Context, repo *repository.Repository, dir archive.Queue, log *slog.Logger) error {
	captured := repo.Changes()
	isUnused := false
	disk.SweepUnlocked(filepath.Dir(dir.NoteFile()), filepath.Base(dir.NoteFile()), func(string) { isUnused = true })
	q, err := newQueue(captured, dir, log)
	if err != nil || !isUnused {
		return err
	}
	if q.load(ctx); len(q.segments) == 0 {
		return nil
	}
	q.skipStored(ctx, captured, archive.NewestRevision)
	for _, store := range captured.Stores {
		for b := q.nextBatch(store.Name); len(b) > 0; b = q.nextBatch(store.Name) {
			var failure error
			if !b[0].stream.Encrypted {
				failure = checkPlain(ctx, repo, store.Name)
			}
			if errors.Is(failure, repository.ErrPlainText) {
				q.noteTaken(ctx, store.Name, b)
			} else if failure == nil {
				failure = q.send(ctx, store, b)
			}
			if failure != nil {
				err = errors.Join(err, failure)
				break
			}
		}
	}
	return err
}
