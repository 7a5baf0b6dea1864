package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"

	"golang.org/x/term"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
)

// PrintNote writes a line for people.
func (a *App) PrintNote(format string, args ...any) {
	if !a.Quiet {
		fmt.Fprintln(a.Prose(a.Err), a.Shorten(progress.FailureNotef(format, args...)))
	}
}

// PrintRoutine writes a note that needs no attention to stdout, because cron mails all that goes to stderr. JSON has
// these facts in its fields.
func (a *App) PrintRoutine(format string, args ...any) {
	if !a.Quiet && !a.JSON() {
		fmt.Fprintf(a.Prose(a.Out), format+"\n", args...)
	}
}

// ForCron is the annotation of a command that cron runs. Its stdout is text for people, which cron's line discards.
const ForCron = "for-cron"

// PrintWait names what the command waits for. A wait is no failure, so it is routine where cron would mail it.
func (a *App) PrintWait(text string) {
	if a.mayBeMailed {
		a.PrintRoutine("%s", text)
		return
	}
	a.PrintNote("%s", text)
}

// PrintError writes an error for people, also with --quiet.
func (a *App) PrintError(err error) {
	fmt.Fprintf(a.Prose(a.Err), "requorum: %s\n", a.describeError(err, nil))
}

// PrintJSON writes v as one indented JSON document on stdout.
func (a *App) PrintJSON(v any) error {
	text, err := EncodeJSON(v, "  ")
	if err != nil {
		return err
	}
	_, err = io.WriteString(message.RawWriter(a.Out), text)
	return err
}

// EncodeJSON returns v as JSON with a line break at its end. It escapes all control characters: package json leaves
// U+007F to U+009F and changes of direction as they are, which are commands to a terminal.
func EncodeJSON(v any, indent string) (string, error) {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetIndent("", indent)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return "", err
	}
	isControl := func(r rune) bool { return r >= 0x7f && r <= 0x9f || unicode.Is(unicode.Bidi_Control, r) }
	text := b.String()
	if !strings.ContainsFunc(text, isControl) {
		return text, nil
	}
	b.Reset()
	for _, r := range text {
		if isControl(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String(), nil
}

// PrintResult prints a result as JSON. An error is also printed to stderr, and decides the exit code.
func (a *App) PrintResult(v any, err error) error {
	if printErr := a.PrintJSON(v); printErr != nil {
		return printErr
	}
	if err == nil || errors.Is(err, ErrReported) {
		return err
	}
	a.PrintError(err)
	a.printOffer(err)
	return CodeError{Code: ExitCode(err, 0)}
}

// Table writes rows in columns on stdout.
func (a *App) Table(header []string, rows [][]string) error {
	_, err := io.WriteString(a.Out, message.Table(header, rows, a.Width(a.Out)))
	return err
}

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(w any) bool {
	if s, ok := w.(*sessionStream); ok {
		w = s.to
	}
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// columns returns a function for the width of a terminal, or nil if w is no terminal that can show progress bars.
func columns(w io.Writer) func() int {
	if w = withoutSession(message.RawWriter(w)); !IsTerminal(w) || os.Getenv("TERM") == "dumb" {
		return nil
	}
	return func() int { return cmp.Or(screenWidth(w), 80) }
}

// WarnUnread warns that a part of the stores could not be read. It returns the error that the command ends with.
func (a *App) WarnUnread(unread error) error {
	if unread == nil {
		return nil
	}
	a.PrintNote("warning: %v", unread)
	return CodeError{Code: exitcode.Partly}
}
