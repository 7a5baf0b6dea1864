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

// A note lets the next process continue a stream while the stores are away, and without the right to read it. Its
// lock gives a stream one writer on this machine.
type note struct {
	archive.CapturePosition
	Secret     string // keeps the tags in the names of objects from revealing values
	Start      int64  // the revision before the first one
	StartTag   string
	Recipients string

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
func (n *note) begin(s *archive.Stream, secret string, start int64, tag string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.Seen.Time.IsZero() {
		n.Previous = &archive.CapturePosition{Stream: n.Stream, Seen: n.Seen}
	}

	n.Stream, n.Secret = s.Name, secret
	n.Start, n.StartTag = start, tag
	n.Last, n.LastTag, n.Seen = start, tag, catalog.Moment{}
	n.save()
}

// advance records that a segment outlasts this process.
func (n *note) advance(g *segment) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if g.stream.Name == n.Stream && g.Last > n.Last {
		n.Last, n.LastTag = g.Last, g.Tag
		n.save()
	}
}

// see records until when the cluster had no revision after a stored one. That need not outlast a power failure.
func (n *note) see(m catalog.Moment) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if m.Time.After(n.Seen.Time) || !m.Time.IsZero() && catalog.IsFuture(n.Seen.Time, time.Now()) {
		n.Seen = m
		n.write()
	}
}

// save writes the note durably.
func (n *note) save() {
	n.write()
	_ = n.file.Sync() // nothing else can be tried
}

// write overwrites the note with one call, which also works on a full disk. Readers ignore what follows the first
// value. After a failure it empties the file, so that the next process takes a backup, and does not trust an old end.
func (n *note) write() {
	text, err := json.Marshal(n)
	if err == nil {
		_, err = n.file.WriteAt(text, 0)
	}
	if err != nil {
		text = nil
	}
	_ = n.file.Truncate(int64(len(text))) // nothing else can be tried
}

// noteSeen records in the note until when a store is known to have all writes.
func (c *capture) noteSeen() {
	var seen catalog.Moment
	c.mu.Lock()
	for _, d := range c.destinations {
		if d.lacks == nil && d.taken.Time.After(seen.Time) {
			seen = d.taken
		}
	}
	c.mu.Unlock()

	c.note.see(seen)
}

// resume takes over the queue and the stream of the last process.
func (c *capture) resume(ctx context.Context) {
	var file *os.File
	err := disk.MkdirAll(filepath.Dir(c.Queue.NoteFile()))
	if err == nil {
		file, err = disk.LockFile(c.Queue.NoteFile())
	}
	if err != nil {
		c.Log.Warn("saving new writes needs a new backup, also after the next restart", "error", err)
	}
	if !errors.Is(err, disk.ErrLocked) {
		c.queue.sweep(ctx)
		c.queue.load(ctx)
	}
	recipients := fmt.Sprint(c.archive.Recipients)
	if json.NewDecoder(file).Decode(&c.note) != nil || c.note.Recipients != recipients {
		c.note = note{Recipients: recipients}
	}
	c.note.file, c.note.Machine = file, c.Machine
	if stream := archive.ParseStream(c.note.Stream); stream != nil && c.findEnd(ctx, stream) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.follow(stream)
	}
}

// findEnd sets the last revision of the note's stream, and reports whether it is known. A later one would not be
// compared with the cluster. The queue and the stores are ahead of the note after a kill at the wrong moment.
func (c *capture) findEnd(ctx context.Context, stream *archive.Stream) bool {
	consider := func(revision int64, tag string) {
		if revision > c.last {
			c.last, c.tag = revision, tag
		}
	}
	consider(c.note.Start, c.note.StartTag)
	consider(c.note.Last, c.note.LastTag)
	for _, g := range c.queue.segments {
		if g.stream.Name == stream.Name {
			consider(g.Last, g.Tag)
		}
	}

	// If another object has the last own revision too, the end in the stores can be that of a clone.
	stored := c.queue.skipStored(ctx, c.archive, c.last-1)
	listed := stored.Named(stream.Name)
	if end := listed.End(); c.note.Last == 0 || !listed.IsContestedAt(c.last) {
		consider(end.Last, end.Tag)
	}
	if stored.Err != nil && c.note.Last == 0 {
		return false
	}
	c.note.advance(&segment{stream: stream, Label: archive.Label{Span: archive.Span{Last: c.last}, Tag: c.tag}})
	return true
}
