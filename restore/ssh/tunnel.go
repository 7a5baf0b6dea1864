package ssh

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	gossh "golang.org/x/crypto/ssh"

	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/internal/timeout"
)

// A Tunnel connects to addresses that only the members' machines reach. It forwards connections through a login on a
// machine that is itself behind jump hosts or a ProxyCommand. It copies no program there, and runs only docker, to find
// a container. It is safe for concurrent use.
type Tunnel struct {
	options   Options
	connector connector
	silent    timeout.Memory

	mu       sync.Mutex
	logins   map[string]*login // by URL of the machine
	attempts sync.WaitGroup    // that Dial did not wait for
}

// NewTunnel returns a Tunnel without any connection.
func NewTunnel(o Options) *Tunnel {
	o = o.withCache()
	return &Tunnel{options: o, connector: connector{options: o}, logins: map[string]*login{}}
}

// A login is shared by the connections through one machine.
type login struct {
	connector  *connector
	connecting chan struct{} // held while connecting

	mu    sync.Mutex
	chain *chain // nil: not connected
	users int    // of chain
}

const (
	// lingerFor is how long an unused login stays open.
	lingerFor = 15 * time.Second
	// A direct connection has directAhead before the first machine is tried, and each machine has nextAfter before the
	// next.
	directAhead, nextAfter = 250 * time.Millisecond, time.Second
)

// Leads reports whether the machine at url is behind jump hosts or a ProxyCommand. Other machines reach nothing that is
// unreachable from here.
func (t *Tunnel) Leads(url string) bool {
	s, err := t.options.settings(context.Background(), url)
	return err == nil && s.indirect()
}

// A route is one way to connect to an address.
type route struct {
	url  string // of the machine that forwards; empty: a direct connection
	dial func(context.Context) (net.Conn, error)
}

// ErrNoForwarding means that a machine has accepted the login, and refuses to forward a connection.
var ErrNoForwarding = errors.New("its SSH server does not forward (AllowTcpForwarding, PermitOpen)")

// errDirect reports that a machine is reached directly, so that a route through it has no use.
var errDirect = errors.New("the machine is reached directly")

// Dial connects to host:port. It tries a direct connection first, and soon also one through each of the machines that
// are behind jump hosts or a ProxyCommand. The first connection counts. The error is ECONNREFUSED if a machine reports
// that nothing listens there.
func (t *Tunnel) Dial(ctx context.Context, addr string, urls ...string) (net.Conn, error) {
	if name, inside, ok := docker.SplitTarget(addr); ok && len(urls) == 1 {
		return t.dialContainer(ctx, name, inside, urls[0])
	}
	return t.dial(ctx, addr, urls, func(s settings) bool { return s.indirect() })
}

// DialInside is like Dial, for an address in a network of the machines themselves. It tries all of them.
func (t *Tunnel) DialInside(ctx context.Context, addr string, urls ...string) (net.Conn, error) {
	return t.dial(ctx, addr, urls, func(settings) bool { return true })
}

// DialOver connects to host:port only through the machine at url, so that SSH encrypts the connection. The error is
// ECONNREFUSED if that machine reports that nothing listens there.
func (t *Tunnel) DialOver(ctx context.Context, addr, url string) (net.Conn, error) {
	if name, inside, ok := docker.SplitTarget(addr); ok {
		return t.dialContainer(ctx, name, inside, url)
	}
	return t.silent.Connect(ctx, addr+" over "+url, func(ctx context.Context) (net.Conn, error) {
		s, err := t.options.settings(ctx, url)
		if err != nil {
			return nil, err
		}
		return t.login(url).dial(ctx, s, addr)
	})
}

func (t *Tunnel) dial(ctx context.Context, addr string, urls []string, helps func(settings) bool) (net.Conn, error) {
	routes := []route{{"", func(ctx context.Context) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	}}}
	for _, url := range urls {
		// The settings are evaluated when they are needed: a direct connection must not depend on SSH.
		routes = append(routes, route{url, func(ctx context.Context) (net.Conn, error) {
			s, err := t.options.settings(ctx, url)
			if err == nil && !helps(s) {
				err = errDirect
			}
			if err != nil {
				return nil, err
			}
			return t.login(url).dial(ctx, s, addr)
		}})
	}
	return t.raceUnlessSilent(ctx, addr, routes)
}

// Close ends all connections. The tunnel must not be used after that.
func (t *Tunnel) Close() {
	t.silent.Close()
	t.attempts.Wait()
	t.connector.idle.close()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.logins {
		l.end()
	}
}

// race starts each route when the one before has failed or has had its time, and returns the first connection.
func (t *Tunnel) race(ctx context.Context, routes []route) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	type outcome struct {
		route int
		conn  net.Conn
		err   error
	}
	outcomes := make(chan outcome, len(routes))
	started, ended := 0, 0
	start := func() {
		i := started
		started++
		go func() {
			conn, err := routes[i].dial(ctx)
			outcomes <- outcome{i, conn, err}
		}()
	}
	// The other attempts are cancelled. Those that succeed in spite of that are closed.
	defer func() {
		cancel()
		t.attempts.Go(func() {
			for ; ended < started; ended++ {
				if o := <-outcomes; o.conn != nil {
					_ = o.conn.Close() // nothing was sent
				}
			}
		})
	}()
	start()
	next := time.NewTimer(directAhead)
	defer next.Stop()
	errs := make([]error, len(routes))
	for {
		select {
		case <-next.C:
		case o := <-outcomes:
			ended++
			if o.err == nil {
				return o.conn, nil
			}
			errs[o.route] = o.err
			if err := raceError(routes, errs); err != nil {
				return nil, err
			}
		}
		if started < len(routes) {
			start()
			next.Reset(nextAfter)
		}
	}
}

// raceError returns the error of all routes, or nil while a route that has not ended could change it.
func raceError(routes []route, errs []error) error {
	for _, err := range errs[1:] {
		if err == nil {
			return nil
		}
	}
	for _, err := range errs[1:] {
		if errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
	}
	all := errs[0]
	for i, err := range errs[1:] {
		if all != nil && !errors.Is(err, errDirect) {
			all = fmt.Errorf("%w; nor by SSH: host %s: %w", all, routes[i+1].url, err)
		}
	}
	return all
}

// login returns the login on the machine at url.
func (t *Tunnel) login(url string) *login {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.logins[url] == nil {
		t.logins[url] = &login{connector: &t.connector, connecting: make(chan struct{}, 1)}
	}
	return t.logins[url]
}

// dial connects to addr from the machine. The error is ECONNREFUSED if nothing listens there. If the login has broken,
// dial logs in again.
func (l *login) dial(ctx context.Context, s settings, addr string) (net.Conn, error) {
	for {
		c, fresh, err := l.enter(ctx, s)
		if err != nil {
			return nil, err
		}
		conn, err := c.client().DialContext(ctx, "tcp", addr)
		if err == nil {
			return &tunnelConn{Conn: conn, leave: sync.OnceFunc(func() { l.leave(c) })}, nil
		}
		var refused *gossh.OpenChannelError
		switch {
		case errors.As(err, &refused) && refused.Reason == gossh.Prohibited:
			err = ErrNoForwarding
		case errors.As(err, &refused):
			err = fmt.Errorf("%w: %s", syscall.ECONNREFUSED, refused.Message)
		case ctx.Err() != nil:
			err = context.Cause(ctx)
		default:
			l.drop(c)
			if !fresh {
				continue
			}
			return nil, err
		}
		l.leave(c)
		return nil, err
	}
}

// enter adds a user to the login, and logs in if there is no connection. fresh reports that it logged in.
func (l *login) enter(ctx context.Context, s settings) (c *chain, fresh bool, err error) {
	select {
	case l.connecting <- struct{}{}:
		defer func() { <-l.connecting }()
	case <-ctx.Done():
		return nil, true, context.Cause(ctx)
	}
	l.mu.Lock()
	if l.chain != nil {
		defer l.mu.Unlock()
		l.users++
		return l.chain, false, nil
	}
	l.mu.Unlock()
	c, err = l.connector.connect(ctx, s)
	if errors.Is(err, syscall.ECONNREFUSED) { // a closed SSH port proves nothing about the address behind it
		err = errors.New(err.Error())
	}
	if err != nil {
		return nil, true, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.chain, l.users = c, 1
	return c, true, nil
}

// drop closes a broken connection.
func (l *login) drop(c *chain) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.close()
	if l.chain == c {
		l.chain = nil
	}
}

// end closes the connection, even if it is in use.
func (l *login) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.chain != nil {
		l.chain.close()
		l.chain = nil
	}
}

// leave removes a user from the login. A connection without users is closed after lingerFor.
func (l *login) leave(c *chain) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.chain != c { // it was dropped
		return
	}
	if l.users--; l.users > 0 {
		return
	}
	time.AfterFunc(lingerFor, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.chain == c && l.users == 0 {
			c.close()
			l.chain = nil
		}
	})
}

// A tunnelConn leaves its login when it is closed.
type tunnelConn struct {
	net.Conn
	leave func()
}

func (c *tunnelConn) Close() error {
	err := c.Conn.Close()
	c.leave()
	return err
}
