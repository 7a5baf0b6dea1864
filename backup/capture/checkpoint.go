package capture

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage/catalog"
)

// A checkpoint lets the next process continue a stream while the stores are unreachable, and without the right to read
// the stream. Its lock gives a stream one writer on this machine.
type checkpoint struct {
	archive.CapturePosition
	Secret     string // keeps the tags in the names of objects from revealing values
	Start      int64  // the revision before the first one
	StartTag   string
	Recipients string
	Unjoined   int // the segments since the last round of the joiner, so that restarts do not put it off

	mu   sync.Mutex // for changes
	file *os.File   // nil if it cannot be claimed
}

// tagOf returns the tag for the digest of a revision.
func tagOf(secret, digest string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(digest))
	return hex.EncodeToString(mac.Sum(nil)[:8])
}

// begin records a new stream.
func (c *checkpoint) begin(s *archive.Stream, secret string, start int64, tag string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.Seen.Time.IsZero() {
		c.Previous = &archive.CapturePosition{Stream: c.Stream, Seen: c.Seen}
	}

	c.Stream, c.Secret = s.Name, secret
	c.Start, c.StartTag = start, tag
	c.Last, c.LastTag, c.Seen = start, tag, catalog.Moment{}
	c.save()
}

// advance records that a segment outlasts this process.
func (c *checkpoint) advance(seg *segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if seg.stream.Name == c.Stream && seg.Last > c.Last {
		c.Last, c.LastTag, c.Unjoined = seg.Last, seg.Tag, c.Unjoined+1
		c.save()
	}
}

func (c *checkpoint) unjoined() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Unjoined
}

// noteJoined records that a round of the joiner has dealt with so many segments.
func (c *checkpoint) noteJoined(segments int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Unjoined -= segments
	c.write()
}

// see records until when the cluster had no revision after a stored one. That need not outlast a power failure.
func (c *checkpoint) see(m catalog.Moment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.Time.After(c.Seen.Time) || !m.Time.IsZero() && catalog.IsFuture(c.Seen.Time, time.Now()) {
		c.Seen = m
		c.write()
	}
}

// save writes the checkpoint durably.
func (c *checkpoint) save() {
	c.write()
	_ = c.file.Sync() // nothing else can be tried
}

// write overwrites the checkpoint with one call, which also works on a full disk. Readers ignore what follows the first
// value. After a failure it empties the file, so that the next process takes a backup, and does not trust an old end.
func (c *checkpoint) write() {
	text, err := json.Marshal(c)
	if err == nil {
		_, err = c.file.WriteAt(text, 0)
	}
	if err != nil {
		text = nil
	}
	_ = c.file.Truncate(int64(len(text))) // nothing else can be tried
}

// noteSeen records in the checkpoint until when a store is known to have all writes.
func (c *capture) noteSeen() {
	var seen catalog.Moment
	c.mu.Lock()
	for _, d := range c.destinations {
		if d.lacks == nil && d.taken.Time.After(seen.Time) {
			seen = d.taken
		}
	}
	c.mu.Unlock()

	c.checkpoint.see(seen)
}

// resume takes over the queue and the stream of the last process.
func (c *capture) resume(ctx context.Context) {
	var file *os.File
	err := disk.MkdirAll(filepath.Dir(c.Queue.NoteFile()))
	if err == nil {
		file, err = disk.LockFile(c.Queue.NoteFile())
	}
	if err != nil {
		c.Log.Warn("capture needs a new backup, also after the next restart", "error", err)
	}
	if !errors.Is(err, disk.ErrLocked) {
		c.queue.sweep(ctx)
		c.queue.load(ctx)
	}
	recipients := fmt.Sprint(c.archive.Recipients)
	if json.NewDecoder(file).Decode(&c.checkpoint) != nil || c.checkpoint.Recipients != recipients {
		c.checkpoint = checkpoint{Recipients: recipients}
	}
	c.checkpoint.file, c.checkpoint.Machine = file, c.Machine
	if stream := archive.ParseStream(c.checkpoint.Stream); stream != nil && c.findEnd(ctx, stream) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.follow(stream)
	}
}

// findEnd sets the last revision of the checkpoint's stream, and reports whether it is known. A later one would not be
// compared with the cluster. The queue and the stores are ahead of the checkpoint after a kill at the wrong moment.
func (c *capture) findEnd(ctx context.Context, stream *archive.Stream) bool {
	consider := func(revision int64, tag string) {
		if revision > c.last {
			c.last, c.tag = revision, tag
		}
	}
	consider(c.checkpoint.Start, c.checkpoint.StartTag)
	consider(c.checkpoint.Last, c.checkpoint.LastTag)
	for _, seg := range c.queue.segments {
		if seg.stream.Name == stream.Name {
			consider(seg.Last, seg.Tag)
		}
	}

	// If another object has the last own revision too, the end in the stores can be that of a clone.
	stored := c.queue.skipStored(ctx, c.archive, c.last-1)
	listed := stored.Named(stream.Name)
	if end := listed.End(); c.checkpoint.Last == 0 || !listed.IsContestedAt(c.last) {
		consider(end.Last, end.Tag)
	}
	if stored.Err != nil && c.checkpoint.Last == 0 {
		return false
	}
	c.checkpoint.advance(&segment{stream: stream, Label: archive.Label{Span: archive.Span{Last: c.last}, Tag: c.tag}})
	return true
}
