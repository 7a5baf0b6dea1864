package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
)

// OutliveHangup lets a command continue when the person at it is gone: after SIGHUP, or when its output can no longer
// be written. All that it prints from this call on is then kept in a file in dir, and [App.Ask] returns an error.
// Commands that stop etcd call it, because no one would be there to start etcd again. With --plan, no file is
// written, because nothing happens that a person must read afterwards.
func (a *App) OutliveHangup(dir, cluster string) {
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	s.path = filepath.Join(dir, hangupFile(cluster, a.Began.UTC().Format(hangupTime)))
	s.isPlan = a.isPlan()
	if signal.Ignored(syscall.SIGHUP) { // under nohup
		return
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // for good, because the kernel and the shell each send one
	go func() {
		<-hangups
		s.mu.Lock()
		defer s.mu.Unlock()
		s.hangUp()
	}()
}

// HungUp returns an error once the person is gone. The exit code for that error is that of SIGHUP.
func (a *App) HungUp() error {
	select {
	case <-a.session.ended:
		return signalError{syscall.SIGHUP}
	default:
		return nil
	}
}

const hangupTime = "20060102T150405Z"

func hangupFile(cluster, moment string) string { return "hangup-" + cluster + "." + moment + ".log" }

// FindHangupOutput returns the files in dir that have the output of commands for a cluster, oldest first.
func FindHangupOutput(dir, cluster string) (paths []string) {
	entries, _ := os.ReadDir(dir) // without the directory, there are no files
	for _, e := range entries {
		if matches, _ := filepath.Match(hangupFile(cluster, "????????T??????Z"), e.Name()); matches {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}

// A session is the connection to the person, which stdout and stderr share.
type session struct {
	stderr io.Writer
	ended  chan struct{} // closed at the hangup

	mu      sync.Mutex
	path    string // of the file; empty unless the command outlives a hangup
	isPlan  bool
	printed bytes.Buffer  // before the hangup
	file    io.Writer     // nil before the hangup
	asked   time.Duration // how long questions have waited for their answers
}

// newSession returns streams that belong to a session.
func newSession(std Streams) (Streams, *session) {
	s := &session{stderr: std.Err, ended: make(chan struct{})}
	std.Out, std.Err = &sessionStream{session: s, to: std.Out}, &sessionStream{session: s, to: std.Err}
	return std, s
}

// hangUp moves the output into the file. No error may stop the command. The caller has the mutex.
func (s *session) hangUp() {
	if s.file != nil {
		return
	}
	defer close(s.ended)
	if s.isPlan {
		s.file = io.Discard
		return
	}

	dirErr := disk.MkdirAll(filepath.Dir(s.path))
	f, err := os.OpenFile(s.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600) // it is open until the process ends
	if err != nil {
		s.file = io.Discard
		fmt.Fprintf(s.stderr, "warning: after a hangup, the output cannot be kept: %v\n", cmp.Or(dirErr, err))
		return
	}
	s.file = f
	_, _ = s.printed.WriteTo(f)
	fmt.Fprintf(s.stderr, "hangup: the output is kept in %s\n", s.path)
}

// keep adds to the output in the file, or to what it will begin with. The caller has the mutex.
func (s *session) keep(p []byte) {
	switch {
	case s.file != nil:
		_, _ = s.file.Write(p)
	case s.path != "":
		s.printed.Write(p)
	}
}

// keepAnswer keeps a line that the terminal has shown by itself, and counts the wait for it.
func (s *session) keepAnswer(line string, waited time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked += waited
	s.keep([]byte(message.SafeLine(line) + "\n"))
}

// A sessionStream is stdout or stderr.
type sessionStream struct {
	*session
	to        io.Writer
	hasColour bool // on the screen; the file gets plain text
}

// show writes to the person.
func (s *sessionStream) show(p []byte) (int, error) {
	if !s.hasColour {
		return s.to.Write(p)
	}
	n, err := io.WriteString(s.to, colourLabels(string(p)))
	return min(n, len(p)), err
}

func (s *sessionStream) Write(p []byte) (int, error) {
	n, err := s.show(p) // without the mutex, because a reader that pauses must not delay a hangup
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.path == "" {
		return n, err
	}
	if errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ECONNRESET) {
		s.hangUp()
		err = nil
	}
	if s.keep(p); err != nil {
		return n, err
	}
	return len(p), nil
}

// withoutSession returns the writer behind a stream of a session, and any other one as it is.
func withoutSession(w io.Writer) io.Writer {
	if s, ok := w.(*sessionStream); ok {
		return s.to
	}
	return w
}
