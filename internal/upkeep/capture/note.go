package capture

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"

	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/internal/sys/flock"
)

// A note lets the next process continue a stream without the right to read it. Its lock gives a stream one writer.
type note struct {
	Stream     string // empty if a new one must begin
	Secret     string // keeps the tags in the names of objects from revealing values
	Start      int64  // the revision before the first one
	StartTag   string
	Recipients string

	file *os.File // nil if it cannot be claimed
}

// tagOf returns the tag for the digest of a revision.
func (n *note) tagOf(digest string) string {
	mac := hmac.New(sha256.New, []byte(n.Secret))
	mac.Write([]byte(digest))
	return hex.EncodeToString(mac.Sum(nil)[:8])
}

// save writes the note. If it is lost, the next process only takes one more backup.
func (n *note) save() {
	if text, err := json.Marshal(n); err == nil && n.file.Truncate(0) == nil {
		_, _ = n.file.WriteAt(text, 0)
	}
}

// resume finds the end of the stream of the last process.
func (c *capture) resume(ctx context.Context) {
	file, err := flock.File(c.NoteFile)
	if err != nil {
		c.Log.Warn("capture begins with a backup, also after the next restart", "error", err)
	}
	recipients := fmt.Sprint(c.archive.Recipients)
	if json.NewDecoder(file).Decode(&c.note) != nil || c.note.Recipients != recipients ||
		changes.ParseStream(c.note.Stream) == nil {
		c.note = note{Recipients: recipients}
	}
	if c.note.file = file; c.note.Stream == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, listTime/4)
	defer cancel()
	stored := c.archive.List(ctx, nil, c.note.Start)
	switch end := stored.Named(c.note.Stream).End(); {
	case stored.Err != nil: // a later end could not be compared with the cluster
		c.note.Stream = ""
	case end.Last > 0:
		c.last, c.tag = end.Last, end.Tag
	default:
		c.last, c.tag = c.note.Start, c.note.StartTag
	}
}
