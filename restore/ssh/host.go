// Package ssh implements [restore.Host] for members on other machines. A machine needs only an SSH server and a shell.
// The package copies the running program to a private directory there and checks its sha256. The copy runs [Serve],
// which executes each request with the same code as on this machine. The copy is removed when the connection ends, for
// whatever reason.
//
// The package only connects to machines whose host key is known. No option changes that.
//
// No secret is written to a machine or part of a command line. Requests and databases go through the standard input of
// the program. A connection is lost if the machine does not answer for [keepAliveTimeout]. Then the request is repeated
// on a new connection, for [retryFor] at most. This is safe for all requests.
package ssh

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/clock"
	"github.com/requorum/requorum/restore"
)

const (
	// retryFor is how long a Host tries to replace a lost connection before it returns an error.
	retryFor = 20 * time.Second
	// retryPoll is the time between two attempts.
	retryPoll = time.Second
)

// Options define how to reach machines. With zero values it is as with ssh(1).
type Options struct {
	Config        string   // an ssh_config(5) file instead of ~/.ssh/config and /etc/ssh/ssh_config
	IdentityFiles []string // private keys, instead of those in the configuration
	KnownHosts    []string // known_hosts files, instead of those in the configuration
	NoSudo        bool     // run the program as the login user; otherwise it runs as root
	Binaries      []string // requorum executables for other platforms

	// Cache shares evaluated settings with other Hosts and Tunnels. nil: no one shares them.
	Cache *ConfigCache

	Version  string // of this program; programs of other versions are an error
	SpoolDir string // for packed databases
	// Dead reports whether the owner of a lock was a process on this machine that has ended. Other machines cannot know
	// that.
	Dead     func(restore.Lock) bool // nil: always false
	Progress restore.Progress        // nil: no progress is reported
	Log      *slog.Logger            // nil: nothing is logged
}

// Hosts creates a [Host] for each machine, and closes them together. It is safe for concurrent use.
type Hosts struct {
	opt      Options
	programs []*program

	mu      sync.Mutex
	open    map[string]*Host
	archive *archive  // of the last staged database
	warn    sync.Once // for settings that were not read
}

// withCache returns o with a cache of its own, unless it has one.
func (o Options) withCache() Options {
	if o.Cache == nil {
		o.Cache = &ConfigCache{}
	}
	return o
}

// New returns a Hosts without connections. A file in o.Binaries that is not a program is an error.
func New(o Options) (*Hosts, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.NewTextHandler(io.Discard, nil))
	}
	if o.Dead == nil {
		o.Dead = func(restore.Lock) bool { return false }
	}
	programs, err := o.programs()
	if err != nil {
		return nil, err
	}
	return &Hosts{opt: o.withCache(), programs: programs, open: map[string]*Host{}}, nil
}

// Host returns the machine at ssh://[user@]host[:port]. Members on one machine share it. A mistake in the URL or in
// SSH's configuration is an error. Host does not connect to the machine, but ssh(1) evaluates its settings, which may
// take time. So several hosts are opened by concurrent calls.
func (hs *Hosts) Host(url string) (*Host, error) {
	hs.mu.Lock()
	h := hs.open[url]
	hs.mu.Unlock()
	if h != nil {
		return h, nil
	}
	s, err := hs.opt.settings(context.Background(), url)
	if err != nil {
		return nil, err
	}
	if s.config.unread != "" {
		hs.warn.Do(func() { hs.opt.Log.Warn(s.config.unread) })
	}
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if hs.open[url] == nil {
		hs.open[url] = &Host{hosts: hs, url: url, settings: s, connecting: make(chan struct{}, 1)}
	}
	return hs.open[url], nil
}

// Close closes all connections. The machines remove the programs that were copied there.
func (hs *Hosts) Close() error {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	for _, h := range hs.open {
		h.close()
	}
	if hs.archive == nil {
		return nil
	}
	a := hs.archive
	hs.archive = nil
	return a.close()
}

// packedDatabase returns the archive of a database. It closes the archive of another database.
func (hs *Hosts) packedDatabase(req restore.StageRequest, db io.Reader) (*archive, error) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if a := hs.archive; a != nil {
		if a.sum == req.Checksum {
			return a, nil
		}
		hs.archive = nil
		if err := a.close(); err != nil {
			hs.opt.Log.Warn("give up a packed database", "error", err)
		}
	}
	a, err := newArchive(hs.opt.SpoolDir, req.Checksum, req.Size, db)
	if err != nil {
		return nil, err
	}
	hs.archive = a
	return a, nil
}

// A Host is one machine. It implements [restore.Host].
type Host struct {
	hosts    *Hosts
	url      string
	settings settings

	connecting chan struct{} // held while connecting
	mu         sync.Mutex
	link       *link // nil: not connected
	closed     bool
}

var _ restore.Host = (*Host)(nil)

// String returns the URL of the machine.
func (h *Host) String() string { return h.url }

// Check logs in to the machine and returns an error if the program could not run there. It leaves no files there.
func (h *Host) Check(ctx context.Context) error {
	c, err := connect(ctx, h.settings)
	if err != nil {
		return h.withHost(err)
	}
	defer c.close()
	_, _, _, err = h.selectProgram(ctx, c.client())
	return err
}

// Output runs a command of host-agent on the machine and returns the last line that it wrote to stdout. Login shells
// may write other lines before.
func (h *Host) Output(ctx context.Context, command string) (line []byte, err error) {
	err = h.withLink(ctx, false, func(ctx context.Context, l *link) error {
		out, err := runCommand(ctx, l.chain.client(), l.installation.command(command), nil)
		out = bytes.TrimSpace(out)
		line = out[bytes.LastIndexByte(out, '\n')+1:]
		return err
	})
	return line, err
}

// withHost adds the URL of the machine to an error that does not have it.
func (h *Host) withHost(err error) error {
	var lost *LostError
	if errors.As(err, &lost) {
		return &LostError{Host: h.url, Err: stripLost(err)}
	}
	if strings.Contains(err.Error(), h.url) {
		return err
	}
	return fmt.Errorf("host %s: %w", h.url, err)
}

// stripLost returns the cause of a LostError, for messages that name the host elsewhere. Other errors are unchanged.
func stripLost(err error) error {
	if lost, ok := err.(*LostError); ok { //nolint:errorlint // only the outermost one is taken off
		return lost.Err
	}
	return err
}

// Inspect implements [restore.Host]. It also sets Dead if the owner of a lock was a process on this machine that has
// ended.
func (h *Host) Inspect(ctx context.Context, req restore.InspectRequest) (restore.State, error) {
	r, err := h.sendRequest(ctx, request{Inspect: &req}, true)
	if err != nil {
		return restore.State{}, err
	}
	if r.State == nil {
		return restore.State{}, fmt.Errorf("host %s: an answer without a state: it runs another version of "+
			"requorum", h.url)
	}
	if l := r.State.Lock; l != nil && !r.State.Dead {
		r.State.Dead = h.hosts.opt.Dead(*l)
	}
	return *r.State, nil
}

// Apply implements [restore.Host].
func (h *Host) Apply(ctx context.Context, req restore.ApplyRequest) error {
	// A heartbeat is not repeated, because the next one follows soon.
	_, err := h.sendRequest(ctx, request{Apply: &req}, req.Action != restore.ActBeat)
	var host *restore.HostError
	if req.Action != restore.ActLock || !errors.As(err, &host) || host.Code != restore.HostLocked || host.Lock == nil ||
		host.Dead || !h.hosts.opt.Dead(*host.Lock) {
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

// Fetch implements [restore.Host].
func (h *Host) Fetch(ctx context.Context, req restore.FetchRequest, w io.Writer) error {
	return h.withLink(ctx, true, func(ctx context.Context, l *link) error {
		c, err := l.startRequest(ctx, request{Fetch: &req})
		if err != nil {
			return err
		}
		defer c.release()
		return c.receiveDatabase(ctx, w)
	})
}

// Stage implements [restore.Host]. The database is packed once for all hosts, and each host receives it at its own
// speed. An interrupted transfer continues where it stopped: in this call if a new connection can be made, otherwise in
// the next call.
func (h *Host) Stage(ctx context.Context, req restore.StageRequest, db io.Reader) error {
	name := "stage " + req.Member.Name
	started := false
	err := h.withLink(ctx, true, func(ctx context.Context, l *link) error {
		c, err := l.startRequest(ctx, request{Stage: &req})
		if err != nil {
			return err
		}
		defer c.release()
		has, needed, err := c.readPart(ctx)
		if err != nil || !needed {
			return err
		}
		a, err := h.hosts.packedDatabase(req, db)
		if err != nil {
			return err
		}
		from := int64(0)
		if ok, err := a.startsWith(ctx, has); err != nil {
			return err
		} else if ok {
			from = has.Size
			h.progress(func(p restore.Progress) {
				p.Say("%s continues after %d of %d MB that it has already", name, from/1e6, req.Size/1e6)
			})
		}
		started = true
		h.progress(func(p restore.Progress) { p.Start(name, req.Size-from) })
		return c.sendDatabase(ctx, a, from, func(n int64) {
			h.progress(func(p restore.Progress) { p.Advance(name, n) })
		})
	})
	if started {
		outcome := "on " + h.settings.addr
		if err != nil {
			outcome = "stopped " + outcome
		}
		h.progress(func(p restore.Progress) { p.Done(name, outcome) })
	}
	return err
}

// progress calls f if progress is to be reported.
func (h *Host) progress(f func(restore.Progress)) {
	if p := h.hosts.opt.Progress; p != nil {
		f(p)
	}
}

// sendRequest sends a request and returns its result. If retry is true, it repeats a request whose connection was lost.
func (h *Host) sendRequest(ctx context.Context, req request, retry bool) (r result, err error) {
	start := time.Now()
	defer func() {
		h.hosts.opt.Log.Debug("request ended",
			"host", h.url, "request", req.String(), "took", time.Since(start), "error", err)
	}()
	err = h.withLink(ctx, retry, func(ctx context.Context, l *link) error {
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

// withLink calls f with an open link. If retry is true and the link breaks, withLink calls f again with a new one, for
// retryFor at most. It does not try again if the first connection to the machine fails.
func (h *Host) withLink(ctx context.Context, retry bool, f func(ctx context.Context, l *link) error) error {
	var deadline time.Time
	for {
		l, first, err := h.openLink(ctx)
		if err == nil {
			err = f(ctx, l)
			if isLost(err) || errors.Is(err, errReplaced) {
				l.close()
			}
		}
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !isLost(err) && !errors.Is(err, errReplaced), !retry:
			return h.withHost(err)
		case deadline.IsZero() && l == nil && first:
			return h.withHost(err)
		case deadline.IsZero():
			deadline = time.Now().Add(retryFor)
		case time.Now().After(deadline):
			h.dropDeadLink() // so that the next request makes only one attempt
			return h.withHost(err)
		}
		h.hosts.opt.Log.Debug("connect again", "host", h.url, "after", err)
		if err := clock.Sleep(ctx, retryPoll); err != nil {
			return err
		}
	}
}

// isLost reports whether err is a [LostError].
func isLost(err error) bool {
	var l *LostError
	return errors.As(err, &l)
}

// openLink returns the open link, or a new one. first reports whether there was no link before.
func (h *Host) openLink(ctx context.Context) (l *link, first bool, err error) {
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
	if l, err = h.establish(ctx); err != nil {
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

// dropDeadLink removes a broken link, so that the next connection counts as the first one.
func (h *Host) dropDeadLink() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.link != nil && h.link.isClosed() {
		h.link = nil
	}
}

func (h *Host) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	if h.link != nil {
		h.link.close()
	}
}
