// Package failure prints the failure of a store once, although a command meets it in each of its requests. Messages
// carry the errors that they quote, and failures are compared as values.
package failure

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
)

// A Note is a message for a person, with the errors that it quotes.
type Note struct {
	Text string
	Err  error // can be nil
}

// Notef formats a note. It carries the errors among args.
func Notef(format string, args ...any) Note {
	var quoted []error
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			quoted = append(quoted, err)
		}
	}
	return Note{Text: fmt.Sprintf(format, args...), Err: errors.Join(quoted...)}
}

// lineSeparator replaces the line breaks of a note in one line.
const lineSeparator = " · "

// InOneLine returns the note without line breaks.
func (n Note) InOneLine() Note {
	n.Text = strings.ReplaceAll(n.Text, "\n", lineSeparator)
	return n
}

// AsError returns the note as an error that only quotes its errors. They do not match, and so decide no exit code.
func (n Note) AsError() error { return &quotingError{n} }

type quotingError struct{ note Note }

func (e *quotingError) Error() string { return e.note.Text }

// Attr carries the errors of the note through a log whose message is the note. The handlers of package slog print
// nothing for it.
func (n Note) Attr() slog.Attr { return slog.Any("", n) }

// LogValue implements [slog.LogValuer].
func (Note) LogValue() slog.Value { return slog.GroupValue() }

// A Listing is the error of a listing of all stores. Its subject does not matter if a store fails as a whole.
type Listing struct {
	Subject string // such as "lines of dcs"
	Err     error
}

func (e *Listing) Error() string { return e.Subject + ": " + e.Err.Error() }
func (e *Listing) Unwrap() error { return e.Err }
