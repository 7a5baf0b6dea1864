package ssh

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

const (
	// retryFor is how long a Host tries to replace a lost connection before it returns an error.
	retryFor = 20 * time.Second
	// retryPoll is the time between two attempts.
	retryPoll = time.Second
)

// A ConnectionLostError means that a host could not be reached, or that its connection has ended.
type ConnectionLostError struct {
	Host string
	Err  error
}

func (e *ConnectionLostError) Error() string { return fmt.Sprintf("host %s: %v", e.Host, e.Err) }
func (e *ConnectionLostError) Unwrap() error { return e.Err }

// errCopyBroke reports that a host was reached, and then lost while the program was sent.
var errCopyBroke = errors.New("the connection broke while requorum was copied there")

// A Pool is what hosts share.
type Pool struct {
	Version  string // of this program; an agent of another version is an error
	Setting  string // the key of the configuration that names the program of the agents
	SpoolDir string // for packed databases
	// Dead reports whether the owner of a lock was a process on this machine that has ended.
	Dead     func(hostapi.Lock) bool
	Progress Progress // nil: no progress is reported
	Log      *slog.Logger
	Lost     func(*ConnectionLostError) error // returns the type that callers know; nil: this one

	mu      sync.Mutex
	archive *archive // of the last staged database
}

// Close removes the packed database.
func (p *Pool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.archive == nil {
		return nil
	}
	a := p.archive
	p.archive = nil
	return a.close()
}

// packedDatabase returns the archive of a database. It closes the archive of another database.
func (p *Pool) packedDatabase(req hostapi.StageRequest, db io.Reader) (*archive, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a := p.archive; a != nil {
		if a.sum == req.Checksum {
			return a, nil
		}
		p.archive = nil
		if err := a.close(); err != nil {
			p.Log.Warn("give up a packed database", "error", err)
		}
	}
	a, err := newArchive(p.SpoolDir, req.Checksum, req.Size, db)
	if err != nil {
		return nil, err
	}
	p.archive = a
	return a, nil
}

// Host returns a host without a connection. connect makes one, with [AgentHost.NewLink].
func (p *Pool) Host(name string, connect func(context.Context) (*Link, error)) *AgentHost {
	return &AgentHost{Address: name, pool: p, name: name, connect: connect, connecting: make(chan struct{}, 1)}
}

// A AgentHost implements [hostapi.Host] by agents.
type AgentHost struct {
	Address string // for the progress
	// Waiting are the requests that wait for a connection.
	Waiting timeout.Group

	pool    *Pool
	name    string
	connect func(context.Context) (*Link, error)

	connecting chan struct{} // held while connecting
	mu         sync.Mutex
	link       *Link // nil: not connected
	closed     bool
}

// NewLink returns a link without agents.
func (h *AgentHost) NewLink(t Transport) *Link { return &Link{Transport: t, host: h} }

// A namedError names its host in its own words.
type namedError struct{ error }

func (e namedError) Unwrap() error { return e.error }

// namedErrorf is like [fmt.Errorf], for a message that names the host. [AgentHost.WithName] does not repeat the name.
func namedErrorf(format string, args ...any) error { return namedError{fmt.Errorf(format, args...)} }

// WithName adds the name of the host to an error, unless it is from [namedErrorf].
func (h *AgentHost) WithName(err error) error {
	if errors.As(err, new(*ConnectionLostError)) {
		lost := &ConnectionLostError{Host: h.name, Err: stripLost(err)}
		if h.pool.Lost != nil {
			return h.pool.Lost(lost)
		}
		return lost
	}
	if errors.As(err, new(namedError)) {
		return err
	}
	return namedErrorf("host %s: %w", h.name, err)
}

// stripLost returns the cause of a LostError, for messages that name the host elsewhere. Other errors are unchanged.
func stripLost(err error) error {
	// If another error wraps the LostError, its words would be lost, too.
	lost, isLost := errors.AsType[*ConnectionLostError](err)
	isOutermost := isLost && errors.Is(lost.Err, errors.Unwrap(err))
	if isOutermost {
		return lost.Err
	}
	return err
}

// Inspect implements [hostapi.Host]. It also sets Dead if the owner of a lock was a process on this machine that has
// ended.
func (h *AgentHost) Inspect(ctx context.Context, req hostapi.InspectRequest) (hostapi.State, error) {
	r, err := h.sendRequest(ctx, request{Inspect: &req}, true)
	if err != nil {
		return hostapi.State{}, err
	}
	if r.State == nil {
		return hostapi.State{}, fmt.Errorf("host %s: an answer without a state: it runs another version of "+
			"requorum", h.name)
	}
	if l := r.State.Lock; l != nil && !r.State.Dead {
		r.State.Dead = h.pool.Dead(*l)
	}
	return *r.State, nil
}

// Apply implements [hostapi.Host].
func (h *AgentHost) Apply(ctx context.Context, req hostapi.ApplyRequest) error {
	// A heartbeat is not repeated, because the next one follows soon.
	_, err := h.sendRequest(ctx, request{Apply: &req}, req.Action != hostapi.ActBeat)
	var host *hostapi.HostError
	if req.Action != hostapi.ActLock || !errors.As(err, &host) || host.Code != hostapi.HostLocked || host.Lock == nil ||
		host.Dead || !h.pool.Dead(*host.Lock) {
		return err
	}
	// The owner was a process on this machine that has ended. The agent cannot know that.
	if host.Lock.Run != req.Run && host.Lock.Run != req.TakeOver {
		host.Dead = true
		return err
	}
	req.Gone = host.Lock.Token
	_, err = h.sendRequest(ctx, request{Apply: &req}, true)
	return err
}

// Fetch implements [hostapi.Host].
func (h *AgentHost) Fetch(ctx context.Context, req hostapi.FetchRequest, w io.Writer) error {
	return h.WithLink(ctx, true, func(ctx context.Context, l *Link) error {
		c, err := l.startRequest(ctx, request{Fetch: &req})
		if err != nil {
			return err
		}
		defer c.release()
		return c.receiveDatabase(ctx, w)
	})
}

// Stage implements [hostapi.Host]. The database is packed once for all hosts, and each host receives it at its own
// speed. An interrupted transfer continues where it stopped: in this call if a new connection can be made, otherwise in
// the next call.
func (h *AgentHost) Stage(ctx context.Context, req hostapi.StageRequest, db io.Reader) error {
	name := "stage " + req.Member.Name
	started := false
	err := h.WithLink(ctx, true, func(ctx context.Context, l *Link) error {
		c, err := l.startRequest(ctx, request{Stage: &req})
		if err != nil {
			return err
		}
		defer c.release()
		has, needed, err := c.readPart(ctx)
		if err != nil || !needed {
			return err
		}
		a, err := h.pool.packedDatabase(req, db)
		if err != nil {
			return err
		}
		from := int64(0)
		if ok, err := a.startsWith(ctx, has); err != nil {
			return err
		} else if ok {
			from = has.Size
			h.progress(func(p Progress) {
				p.Say("%s continues after %d of %d MB that it has already", name, from/1e6, req.Size/1e6)
			})
		}
		started = true
		h.progress(func(p Progress) { p.Start(name, req.Size-from) })
		return c.sendDatabase(ctx, a, from, func(n int64) {
			h.progress(func(p Progress) { p.Advance(name, n) })
		})
	})
	if started {
		outcome := "on " + h.Address
		if err != nil {
			outcome = "stopped " + outcome
		}
		h.progress(func(p Progress) { p.Done(name, outcome) })
	}
	return err
}

// progress calls f if progress is to be reported.
func (h *AgentHost) progress(f func(Progress)) {
	if p := h.pool.Progress; p != nil {
		f(p)
	}
}

// sendRequest sends a request and returns its result. If retry is true, it repeats a request whose connection was lost.
func (h *AgentHost) sendRequest(ctx context.Context, req request, retry bool) (r result, err error) {
	start := time.Now()
	defer func() {
		h.pool.Log.Debug("request ended",
			"host", h.name, "request", req.String(), "took", time.Since(start), "error", err)
	}()
	err = h.WithLink(ctx, retry, func(ctx context.Context, l *Link) error {
		c, err := l.startRequest(ctx, req)
		if err != nil {
			return err
		}
		defer c.release()
		r, err = c.readResult(ctx)
		return err
	})
	return r, err
}

// WithLink calls f with an open link. If retry is true and the link breaks, WithLink calls f again with a new one, for
// retryFor at most. It does not try again if the first connection to the machine fails.
func (h *AgentHost) WithLink(ctx context.Context, retry bool, f func(ctx context.Context, l *Link) error) error {
	var deadline time.Time
	for {
		l, first, err := h.openLink(ctx)
		if err == nil {
			err = f(ctx, l)
			if IsLost(err) || errors.Is(err, errReplaced) {
				l.close()
			}
		}
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !IsLost(err) && !errors.Is(err, errReplaced), !retry:
			return h.WithName(err)
		case deadline.IsZero() && l == nil && first && !errors.Is(err, errCopyBroke):
			return h.WithName(err)
		case deadline.IsZero():
			deadline = time.Now().Add(retryFor)
		case time.Now().After(deadline):
			h.dropDeadLink() // so that the next request makes only one attempt
			return h.WithName(err)
		}
		h.pool.Log.Debug("connect again", "host", h.name, "after", err)
		if err := timeout.Sleep(ctx, retryPoll); err != nil {
			return err
		}
	}
}

// IsLost reports whether err is a [ConnectionLostError].
func IsLost(err error) bool {
	var l *ConnectionLostError
	return errors.As(err, &l)
}

// openLink returns the open link, or a new one. first reports whether there was no link before.
func (h *AgentHost) openLink(ctx context.Context) (l *Link, first bool, err error) {
	leave := h.Waiting.Join(ctx)
	defer leave()
	select {
	case h.connecting <- struct{}{}:
		defer func() { <-h.connecting }()
	case <-ctx.Done():
		return nil, false, context.Cause(ctx)
	}
	h.mu.Lock()
	l = h.link
	closed := h.closed
	h.mu.Unlock()
	if closed {
		return nil, true, errors.New("it was closed")
	}
	if l != nil && !l.isClosed() {
		return l, false, nil
	}
	first = l == nil
	if l, err = h.connect(ctx); err != nil {
		return nil, first, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		l.close()
		return nil, first, errors.New("it was closed")
	}
	h.link = l
	return l, first, nil
}

// Disconnect ends the present connection. The next request makes another one.
func (h *AgentHost) Disconnect() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.link != nil {
		h.link.close()
	}
}

// dropDeadLink removes a broken link, so that the next connection counts as the first one.
func (h *AgentHost) dropDeadLink() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.link != nil && h.link.isClosed() {
		h.link = nil
	}
}

// Close ends the connection for good.
func (h *AgentHost) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	if h.link != nil {
		h.link.close()
	}
}
