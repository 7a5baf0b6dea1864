package ssh

import (
	"bytes"
	"strings"
	"sync"

	"github.com/requorum/requorum/internal/message"
)

// A outputTail keeps the end of a program's error output.
type outputTail struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (t *outputTail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.buf.Len() > 64<<10 {
		t.buf.Reset()
	}
	return t.buf.Write(b)
}

// String returns the end of the output on one line.
func (t *outputTail) String() string { return shortenOutput([]byte(t.Text())) }

// Text returns all lines that are kept.
func (t *outputTail) Text() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.buf.String()
}

// shortenOutput returns the end of a program's output as one printable line.
func shortenOutput(b []byte) string {
	const most = 400
	b = bytes.TrimSpace(b)
	if len(b) > most {
		b = b[len(b)-most:]
	}
	return message.SafeLine(strings.Join(strings.Fields(string(b)), " "))
}
