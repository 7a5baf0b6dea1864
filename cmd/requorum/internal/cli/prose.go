package cli

import (
	"io"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore/ssh"
)

// Shorten returns the text of a note that is about to be printed, with the failure of a store only once for the whole
// command. serve prints everything.
func (a *App) Shorten(n progress.FailureNote) string {
	if a.failures == nil || a.Logger != nil {
		return n.Text
	}
	return a.failures.Shorten(n)
}

// Prose returns a writer for messages. On a screen, it colours their labels and breaks their lines. Each write must
// consist of whole lines.
func (a *App) Prose(to io.Writer) io.Writer {
	if safe, ok := to.(*message.SafeWriter); ok && screenWidth(to) > 0 {
		to = &message.SafeWriter{To: withColour(safe.To)}
	}
	return proseWriter{to, a.Width(to), a.failures}
}

type proseWriter struct {
	to       io.Writer
	width    int
	failures *progress.PrintedFailures // can be nil
}

func (w proseWriter) Write(p []byte) (int, error) {
	text := string(p)
	if w.failures != nil {
		text = w.failures.AdviseOnce(text, ssh.SharedAdvice())
	}
	if _, err := io.WriteString(w.to, message.Wrap(text, w.width)); err != nil {
		return 0, err
	}
	return len(p), nil
}
