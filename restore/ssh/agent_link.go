package ssh

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
)

// endTimeout is how long an agent may take to end after its input was closed.
const endTimeout = 10 * time.Second

// errReplaced reports that the program is no longer on the host. A new connection sends it again.
var errReplaced = errors.New("the program was removed or replaced meanwhile")

// A Transport is a connection to a host that has the program.
type Transport interface {
	// Start starts a command of host-agent.
	Start(command string, stderr io.Writer) (Process, error)
	// Done is closed when the connection has ended.
	Done() <-chan struct{}
	Close()
}

// A Process is a program that runs on a host.
type Process struct {
	In   io.WriteCloser
	Out  io.Reader
	Wait func() (code int) // 0 if the code is unknown
	Kill func()            // it may have ended before
}

// A Link is a transport with its agents.
type Link struct {
	Transport
	host      *AgentHost
	keeper    *agentSession
	closeOnce sync.Once

	mu   sync.Mutex
	idle []*agentSession // can take another request
}

// isClosed reports whether the connection has ended.
func (l *Link) isClosed() bool {
	select {
	case <-l.Done():
		return true
	default:
		return false
	}
}

// Keep starts an agent that runs as long as the link, and is given time to end before the connection does.
func (l *Link) Keep(ctx context.Context, command string) (err error) {
	l.keeper, err = l.newSession(ctx, command)
	return err
}

// close closes the connection.
func (l *Link) close() {
	l.closeOnce.Do(func() {
		if l.keeper != nil && !l.isClosed() {
			l.keeper.finish()
		}
		l.Close()
	})
}

// startRequest sends a request, in an idle session or in a new one. The caller reads the result and calls release.
func (l *Link) startRequest(ctx context.Context, req request) (*agentSession, error) {
	l.mu.Lock()
	var c *agentSession
	if n := len(l.idle); n > 0 {
		c, l.idle = l.idle[n-1], l.idle[:n-1]
		c.reused = true
	}
	l.mu.Unlock()
	if c == nil {
		var err error
		if c, err = l.newSession(ctx, "serve"); err != nil {
			return nil, err
		}
	}
	c.closeWhenDone(ctx)
	if err := c.out.writeRequest(req); err != nil {
		defer c.close()
		return nil, c.sessionError(err)
	}
	return c, nil
}

// An agentSession is an agent that runs. It sends heartbeats until it is closed. When the context of
// a request ends, the agent gets endTimeout to end, too.
type agentSession struct {
	link         *Link
	process      Process
	in           *bufio.Reader
	out          *frameWriter
	stderr       outputTail
	stopWatching func() bool // undoes closeWhenDone; returns false if the context has ended
	reused       bool        // the current request is not the first one
	reusable     bool        // the last request has ended, and all its frames have been read
	closing      chan struct{}
	heartbeats   sync.WaitGroup
	closeOnce    sync.Once
}

// newSession starts an agent with a command and checks its version.
func (l *Link) newSession(ctx context.Context, command string) (*agentSession, error) {
	c := &agentSession{link: l, closing: make(chan struct{})}
	var err error
	if c.process, err = l.Start(command, &c.stderr); err != nil {
		return nil, &ConnectionLostError{Host: l.host.name, Err: err}
	}
	c.out, c.in = &frameWriter{w: c.process.In}, bufio.NewReaderSize(c.process.Out, 256<<10)
	c.heartbeats.Go(c.sendHeartbeats)
	c.closeWhenDone(ctx)
	err = c.handshake()
	if !c.stopWatching() {
		err = context.Cause(ctx)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// closeWhenDone closes the session when the context of a request ends, unless stopWatching is called before.
func (s *agentSession) closeWhenDone(ctx context.Context) {
	s.reusable = false
	s.stopWatching = context.AfterFunc(ctx, func() {
		timer := time.AfterFunc(endTimeout, s.process.Kill)
		defer timer.Stop()
		s.closeInput() // so the agent cancels the request
		<-s.closing
	})
}

// closeInput closes the agent's input. Then the agent ends.
func (s *agentSession) closeInput() { s.out.close(s.process.In) }

// release ends a request. It keeps the session for another request if possible, and closes it otherwise.
func (s *agentSession) release() {
	if !s.stopWatching() || !s.reusable {
		s.close()
		return
	}
	s.link.mu.Lock()
	defer s.link.mu.Unlock()
	s.link.idle = append(s.link.idle, s)
}

// sendHeartbeats sends heartbeats until the session is closed.
func (s *agentSession) sendHeartbeats() {
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-s.closing:
			return
		case <-ticker.C:
			if s.out.write(frameHeartbeat, nil) != nil {
				return // the reader gets an error, too
			}
		}
	}
}

// handshake returns an error if the agent's version is not the expected one.
func (s *agentSession) handshake() error {
	if err := skipToGreeting(s.in); err != nil {
		return s.sessionError(err)
	}
	var h hello
	if err := s.expect(frameHello, &h); err != nil {
		return err
	}
	if want := s.link.host.pool.Version; h.Version != want {
		if s.link.keeper != nil { // the keeper had the right version, so an upgrade has replaced the installed program
			return errReplaced
		}
		return fmt.Errorf("the program for %s/%s is requorum %s, this one is %s: name one of the same version in %s",
			h.OS, h.Arch, h.Version, want, s.link.host.pool.Setting)
	}
	return nil
}

// expect reads the next frame into v. A frame of another kind is an error.
func (s *agentSession) expect(want frame, v any) error {
	kind, payload, err := readFrame(s.in, nil)
	if err != nil {
		return s.sessionError(err)
	}
	if kind != want {
		return fmt.Errorf("its agent answered with %q where %q was expected", kind, want)
	}
	if err := json.Unmarshal(payload, v); err != nil {
		return fmt.Errorf("read its agent's answer: %w", err)
	}
	return nil
}

// sessionError returns the error of a session that ended during a request, because the connection or the agent ended.
// err is the error of the read or write that failed.
func (s *agentSession) sessionError(err error) error {
	if s.link.isClosed() {
		return &ConnectionLostError{Host: s.link.host.name, Err: fmt.Errorf("the connection was lost: %w", err)}
	}
	timer := time.AfterFunc(endTimeout, s.process.Kill)
	defer timer.Stop()
	s.closeInput()
	code, stderr := s.process.Wait(), s.stderr.String()
	switch {
	case code == exitReplaced || code == 127 && !strings.Contains(stderr, "sudo"):
		return fmt.Errorf("%w: %s", errReplaced, stderr)
	case code > 0 && !s.reused:
		return fmt.Errorf("its agent ended with code %d: %s", code, stderr)
	}
	return &ConnectionLostError{Host: s.link.host.name, Err: fmt.Errorf("its agent ended: %w %s", err, stderr)}
}

// exitReplaced is the exit code of a keeper whose program was removed.
const exitReplaced = 75

// agentExitCode returns the exit code of an agent's process for the error of [attend] or [serveAgent].
func agentExitCode(err error) int {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errReplaced):
		return exitReplaced
	}
	return 1
}

// readResult reads the result of a request that sends no database.
func (s *agentSession) readResult(ctx context.Context) (result, error) {
	var r result
	if err := s.expect(frameResult, &r); err != nil {
		return r, err
	}
	s.reusable = !r.Canceled
	return r, r.err(ctx, s.link.host.name)
}

// err returns the error in a result, or nil.
func (r result) err(ctx context.Context, host string) error {
	switch {
	case r.Canceled && ctx.Err() != nil:
		return context.Cause(ctx)
	case r.Canceled:
		return &ConnectionLostError{Host: host, Err: errors.New(r.Error)}
	case r.Host != nil:
		return r.Host
	case r.Missing:
		return fmt.Errorf("%s: %w", r.Error, fs.ErrNotExist)
	case r.Error != "":
		return errors.New(r.Error)
	}
	return nil
}

// receiveDatabase writes the database that the agent sends to w, and reads the result of the request.
func (s *agentSession) receiveDatabase(ctx context.Context, w io.Writer) error {
	decoder, err := newDecoder()
	if err != nil {
		return err
	}
	defer decoder.Close()
	var packed, raw []byte
	started, complete := false, false
	for {
		var kind frame
		if kind, packed, err = readFrame(s.in, packed); err != nil {
			err = s.sessionError(err)
			if started { // not a LostError: a retry would write to w twice
				err = fmt.Errorf("in the middle of a database: %s", err.Error())
			}
			return err
		}
		switch kind {
		case frameData:
			if raw, err = unpack(decoder, packed, raw); err != nil {
				return err
			}
			started = true
			if _, err := w.Write(raw); err != nil {
				return err
			}
		case frameEnd:
			complete = true
		case frameResult:
			var r result
			if err := json.Unmarshal(packed, &r); err != nil {
				return fmt.Errorf("read its agent's answer: %w", err)
			}
			s.reusable = !r.Canceled
			if err := r.err(ctx, s.link.host.name); err != nil || complete {
				return err
			}
			return errors.New("its agent did not send the end of the database")
		default:
			return fmt.Errorf("its agent answered with %q in a database", kind)
		}
	}
}

// unpack returns an unpacked piece. It uses buf if that is large enough.
func unpack(decoder *zstd.Decoder, packed, buf []byte) ([]byte, error) {
	raw, err := decoder.DecodeAll(packed, buf[:0])
	if err != nil {
		return nil, fmt.Errorf("unpack the database: %w", err)
	}
	return raw, nil
}

// readPart returns the part of the database that the agent already has. needed is false if the agent needs no database;
// then the request has ended.
func (s *agentSession) readPart(ctx context.Context) (p part, needed bool, err error) {
	kind, payload, err := readFrame(s.in, nil)
	if err != nil {
		return p, false, s.sessionError(err)
	}
	switch kind {
	case framePart:
		if err := json.Unmarshal(payload, &p); err != nil {
			return p, false, fmt.Errorf("read its agent's answer: %w", err)
		}
		return p, true, nil
	case frameResult:
		var r result
		if err := json.Unmarshal(payload, &r); err != nil {
			return p, false, fmt.Errorf("read its agent's answer: %w", err)
		}
		s.reusable = !r.Canceled
		return p, false, r.err(ctx, s.link.host.name)
	}
	return p, false, fmt.Errorf("its agent answered with %q", kind)
}

// sendDatabase sends a database from an offset to its end and waits for the result. If the agent stops before the end,
// its error is returned.
func (s *agentSession) sendDatabase(ctx context.Context, a *archive, from int64, sent func(n int64)) error {
	if err := s.out.writeJSON(frameOffset, part{Size: from}); err != nil {
		return s.sessionError(err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, 1)
	go func() {
		_, err := s.readResult(ctx)
		results <- err
		cancel() // the agent reads no more data
	}()
	var writeErr error
	write := func(kind frame, packed []byte) error {
		writeErr = s.out.write(kind, packed)
		return writeErr
	}
	err := a.send(ctx, from, func(packed []byte) error { return write(frameData, packed) }, sent)
	if err == nil {
		err = write(frameEnd, nil)
	}
	if err == nil {
		outcome := <-results
		s.reusable = outcome == nil // after an error there may be pieces that the agent has not read
		return outcome
	}
	defer func() { s.reusable = false }()
	localError := writeErr == nil && ctx.Err() == nil // the error is neither the agent's nor the connection's
	s.closeInput()
	timer := time.AfterFunc(endTimeout, s.process.Kill)
	defer timer.Stop()
	outcome := <-results
	if localError {
		return err
	}
	return outcome
}

// finish ends the agent and waits for its end.
func (s *agentSession) finish() {
	s.closeInput()
	done := make(chan struct{})
	go func() {
		s.process.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-s.link.Done():
	case <-time.After(endTimeout):
	}
	s.close()
}

// close closes the session and waits for its goroutine.
func (s *agentSession) close() {
	s.closeOnce.Do(func() {
		close(s.closing)
		s.process.Kill()
		s.heartbeats.Wait()
	})
}

// skipToGreeting reads the agent's greeting and everything that a login shell prints before it.
func skipToGreeting(r *bufio.Reader) error {
	for read := 0; read < 64<<10; {
		line, err := r.ReadString('\n')
		read += len(line)
		if line == greeting {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return errors.New("it prints something else")
}
