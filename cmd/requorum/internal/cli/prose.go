package cli

import (
	"io"

	"github.com/requorum/requorum/internal/store/failure"
	"github.com/requorum/requorum/internal/text/safetext"
)

// Shorten returns the text of a note that is about to be printed, with the failure of a store only once for the whole
// command. The detailed output and serve print everything.
func (a *App) Shorten(n failure.Note) string {
	if a.failures == nil || a.IsDetailed() || a.Logger != nil {
		return n.Text
	}
	return a.failures.Shorten(n)
}

// ShareFailures makes this command and its caller count as one command for [App.Shorten].
func (a *App) ShareFailures(caller *App) { a.failures = caller.failures }

// wrap makes the lines of a message fit the screen, unless the output is detailed.
func (a *App) wrap(text string) string {
	if a.IsDetailed() {
		return text
	}
	return safetext.Wrap(text)
}

// Prose returns a writer for messages, whose lines must fit the screen. Each write must consist of whole lines.
func (a *App) Prose(to io.Writer) io.Writer { return proseWriter{to, a.wrap} }

type proseWriter struct {
	to   io.Writer
	wrap func(string) string
}

func (w proseWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.to, w.wrap(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
