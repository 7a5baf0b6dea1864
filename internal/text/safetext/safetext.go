// Package safetext keeps text that others wrote from acting on a terminal or in a shell.
package safetext

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// Line replaces each character that is not printable, such as a line break, by a dot.
func Line(text string) string { return replace(text, "") }

// Text is [Line], but keeps line breaks and tabs.
func Text(text string) string { return replace(text, "\n\t") }

func replace(text, kept string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) || strings.ContainsRune(kept, r) {
			return r
		}
		return '·'
	}, text)
}

// Linef writes exactly one line, whatever its arguments contain. It ignores errors, as a report to a person does.
func Linef(w io.Writer, format string, args ...any) {
	_, _ = io.WriteString(w, Line(strings.TrimRight(fmt.Sprintf(format, args...), " \n"))+"\n")
}

// A Writer passes all that is written through [Text]. It is safe for concurrent use.
type Writer struct {
	To io.Writer // for data, which must stay as it is

	mu   sync.Mutex
	part []byte // of a character
}

func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := string(w.part) + string(p)
	end := len(text)
	for i := max(0, end-utf8.UTFMax+1); i < end; i++ {
		if !utf8.FullRuneInString(text[i:]) {
			end = i
		}
	}
	w.part = []byte(text[end:])
	if _, err := io.WriteString(w.To, Text(text[:end])); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Raw returns the writer behind a [Writer], and any other one as it is.
func Raw(w io.Writer) io.Writer {
	if own, ok := w.(*Writer); ok {
		return own.To
	}
	return w
}
