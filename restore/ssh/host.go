// Package ssh implements [hostapi.Host] for members on other machines. A machine needs only an SSH server and a shell.
// Unless the same build is installed there, the package copies the running program to a private directory. It checks
// the sha256 of the program on each connection. The program runs [Serve], which executes each request with the same
// code as on this machine. Without Options.KeepProgram, the copy is removed when the connection ends.
//
// The package only connects to machines whose host key is known. No option changes that.
//
// No secret is written to a machine or part of a command line. Requests and databases go through the standard input of
// the program. A connection is lost if the machine does not answer for [keepAliveTimeout]. Then the request is repeated
// on a new connection, for 20 s at most. This is safe for all requests.
//
// The protocol between a restore and its agents, [AgentHost], does not depend on how they are reached: by SSH, or by
// exec in a pod.
//
// Its names can change. Programs use package requorum.
package ssh

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"sync"

	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// Options define how to reach machines. With zero values it is as with ssh(1).
type Options struct {
	Config        string   // an ssh_config(5) file instead of ~/.ssh/config and /etc/ssh/ssh_config
	IdentityFiles []string // private keys, instead of those in the configuration
	KnownHosts    []string // known_hosts files, instead of those in the configuration
	LocalUser     string   // root uses this user's SSH configuration, keys and known hosts instead of its own
	Caller        string   // runs the command, with sudo or without; their own login comes before that of LocalUser
	NoSudo        bool     // run the program as the login user; otherwise it runs as root
	Binaries      []string // requorum executables for other platforms
	KeepProgram   bool     // the copy of the program stays on a machine, for later connections

	// Cache shares evaluated settings with other Hosts and Tunnels. nil: no one shares them.
	Cache *ConfigCache

	Version  string // of this program; programs of other versions are an error
	SpoolDir string // for packed databases
	// Dead reports whether the owner of a lock was a process on this machine that has ended. Other machines cannot know
	// that.
	Dead     func(hostapi.Lock) bool // nil: always false
	Progress Progress                // nil: no progress is reported
	Log      *slog.Logger            // nil: nothing is logged
}

// Hosts creates a [Host] for each machine, and closes them together. It is safe for concurrent use.
type Hosts struct {
	opt      Options
	programs []*program
	pool     *Pool
	silent   timeout.Memory
	logins   connector

	mu   sync.Mutex
	open map[string]*Host
	warn sync.Once // for settings that were not read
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
		o.Dead = func(hostapi.Lock) bool { return false }
	}
	if o.Progress == nil {
		o.Progress = progress.Discard{}
	}
	programs, err := o.programs()
	if err != nil {
		return nil, err
	}
	pool := &Pool{Version: o.Version, Setting: "ssh.binaries", SpoolDir: o.SpoolDir, Dead: o.Dead,
		Progress: o.Progress, Log: o.Log, Lost: func(e *ConnectionLostError) error { return (*LostError)(e) }}
	o = o.withCache()
	return &Hosts{opt: o, programs: programs, pool: pool, logins: connector{options: o}, open: map[string]*Host{}}, nil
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
		h = &Host{hosts: hs, url: url, settings: s}
		h.agents = hs.pool.Host(url, h.establish)
		h.agents.Address, hs.open[url] = s.addr, h
	}
	return hs.open[url], nil
}

// Close closes all connections.
func (hs *Hosts) Close() error {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	var closing sync.WaitGroup
	for _, h := range hs.open {
		closing.Go(h.agents.Close)
	}
	closing.Wait()
	hs.silent.Close()
	hs.logins.idle.close()
	return hs.pool.Close()
}

// A Host is one machine. It implements [hostapi.Host].
type Host struct {
	hosts    *Hosts
	url      string
	settings settings
	agents   *AgentHost
}

var _ hostapi.Host = (*Host)(nil)

// String returns the URL of the machine.
func (h *Host) String() string { return h.url }

// Check logs in to the machine and returns an error if the program could not run there. It leaves no files there.
func (h *Host) Check(ctx context.Context) error {
	c, err := h.login(ctx)
	if err != nil {
		return h.agents.WithName(err)
	}
	defer c.close()
	_, _, err = h.selectProgram(ctx, c.client())
	return err
}

// Output runs a command of host-agent on the machine and returns the last line that it wrote to stdout. Login shells
// may write other lines before.
func (h *Host) Output(ctx context.Context, command string) (line []byte, err error) {
	err = h.agents.WithLink(ctx, false, func(ctx context.Context, open *Link) error {
		l := open.Transport.(*link)
		out, err := runCommand(ctx, l.chain.client(), l.installation.command(command), nil)
		out = bytes.TrimSpace(out)
		line = out[bytes.LastIndexByte(out, '\n')+1:]
		return err
	})
	return line, err
}

// Inspect implements [hostapi.Host]. It also sets Dead if the owner of a lock was a process on this machine that has
// ended.
func (h *Host) Inspect(ctx context.Context, req hostapi.InspectRequest) (hostapi.State, error) {
	return h.agents.Inspect(ctx, req)
}

// Apply implements [hostapi.Host].
func (h *Host) Apply(ctx context.Context, req hostapi.ApplyRequest) error {
	return h.agents.Apply(ctx, req)
}

// Fetch implements [hostapi.Host].
func (h *Host) Fetch(ctx context.Context, req hostapi.FetchRequest, w io.Writer) error {
	return h.agents.Fetch(ctx, req, w)
}

// Stage implements [hostapi.Host]. An interrupted transfer continues where it stopped.
func (h *Host) Stage(ctx context.Context, req hostapi.StageRequest, db io.Reader) error {
	return h.agents.Stage(ctx, req, db)
}

// Progress receives the transfers to hosts. Its methods are called from several goroutines.
type Progress interface {
	Start(stage string, total int64) // bytes
	Advance(stage string, n int64)
	Done(stage, detail string)
	Say(format string, args ...any) // a line between the stages
}
