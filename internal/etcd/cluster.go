package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
)

// DefaultTimeout is the default of Options.DialTimeout.
const DefaultTimeout = 5 * time.Second

// Window sizes for the snapshot stream. With the default of gRPC, 64 KiB, the server mostly waits for window updates.
// The windows also limit the memory that a stream needs.
const (
	streamWindow = 4 << 20
	readBuffer   = 128 << 10
)

// Options describe how to connect to a cluster.
type Options struct {
	// Endpoints are client URLs (http or https), or host:port. For host:port, the scheme is https if TLS is set.
	Endpoints []string
	// Members are the configured members, for [Client.Follow]. They can be empty.
	Members []KnownMember
	// Memory is for [Client.Follow], too.
	Memory Memory
	// TLS is the configuration for https endpoints. Nil means the authorities of the system and no client certificate.
	TLS *tls.Config
	// Username and Password are for clusters with authentication. Set both or neither.
	Username, Password string
	// Chosen are the URLs that the user has typed or configured. Nil means Endpoints. See [Options.WithholdsPassword].
	Chosen []string
	// Tunneled are URLs that Dial reaches without sending plain text over a network.
	Tunneled []string
	// DialTimeout limits a short request, including connecting and authenticating. 0 means [DefaultTimeout]. It does
	// not apply to snapshot streams and to HashKV.
	DialTimeout time.Duration
	// Dial connects to the host:port of an endpoint. Nil means TCP from this machine.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Sockets allows endpoints such as unix://NAME:1 and unixs://NAME:1. Dial must connect to the socket NAME:1.
	Sockets bool
	// Log receives warnings about the configuration of the cluster. Nil discards them.
	Log *slog.Logger
}

// Client has at most one connection to each endpoint, which it opens for the first request. It is safe for concurrent
// use.
type Client struct {
	options   Options
	typed     []*endpoint // of the options
	endpoints []*endpoint // in use; see Follow

	others otherMembers // as Follow has last seen them

	mu    sync.Mutex
	first int // index of the endpoint that responded last; callAny begins there
}

// endpoint is a client URL with its connection and token.
type endpoint struct {
	name   string // as configured, for messages
	host   string // host:port
	dial   func(ctx context.Context, addr string) (net.Conn, error)
	secure bool
	tls    *tls.Config // nil if secure is false
	conn   *grpc.ClientConn
	token  *token
	logsIn bool // there is a password, and it may go there

	expected identity // of a discovered endpoint; zero for a typed one
}

// Dial checks the options and returns a client. It does not connect yet. The caller must close the client.
func Dial(o Options) (*Client, error) {
	if len(o.Endpoints) == 0 {
		return nil, errors.New("no etcd endpoint is given: set at least one client URL, such as https://10.0.0.1:2379")
	}
	if (o.Username == "") != (o.Password == "") {
		return nil, errors.New("etcd user name and password: one is given without the other: set both")
	}
	if o.DialTimeout <= 0 {
		o.DialTimeout = DefaultTimeout
	}
	if o.Dial == nil {
		// This dialer also ignores the HTTP proxies in environment variables.
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	c := &Client{options: o}
	var seen []string
	for _, name := range o.Endpoints {
		if slices.Contains(seen, name) {
			continue
		}
		seen = append(seen, name)
		e, err := newEndpoint(name, identity{}, o)
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.typed = append(c.typed, e)
	}
	c.endpoints = c.typed
	return c, nil
}

// newEndpoint returns an endpoint that connects only to the expected member. The zero identity accepts any server.
func newEndpoint(name string, expected identity, o Options) (*endpoint, error) {
	u, err := parseEndpoint(o.HTTPURL(name), o.TLS != nil)
	if err != nil {
		return nil, err
	}
	e := &endpoint{name: name, host: u.Host, dial: o.Dial, secure: u.Scheme == "https", token: &token{},
		logsIn: o.Username != "" && !o.WithholdsPassword(name), expected: expected}
	dial := o.Dial
	if e.isDiscovered() {
		dial = dialVerified(name, expected, o)
	}
	creds := insecure.NewCredentials()
	if e.secure {
		e.tls = &tls.Config{MinVersion: tls.VersionTLS12}
		if o.TLS != nil {
			e.tls = o.TLS.Clone()
		}
		if e.tls.ServerName == "" {
			e.tls.ServerName = u.Hostname()
		}
		creds = credentials.NewTLS(e.tls)
	}
	reconnect := backoff.Config{
		BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 2 * time.Second,
	}
	e.conn, err = grpc.NewClient("passthrough:///"+e.host,
		grpc.WithTransportCredentials(creds),
		grpc.WithPerRPCCredentials(e.token),
		grpc.WithContextDialer(dial),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: o.DialTimeout}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 15 * time.Second, Timeout: 10 * time.Second}),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(streamWindow),
		grpc.WithReadBufferSize(readBuffer),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		grpc.WithDisableServiceConfig(),
	)
	if err != nil {
		return nil, fmt.Errorf("etcd endpoint %q: %w", name, err)
	}
	return e, nil
}

// parseEndpoint parses a client URL, or host:port. The result has a scheme and a port.
func parseEndpoint(name string, secure bool) (*url.URL, error) {
	full := name
	switch {
	case strings.Contains(name, "://"):
	case secure:
		full = "https://" + name
	default:
		full = "http://" + name
	}
	u, err := url.Parse(full)
	if err != nil {
		return nil, fmt.Errorf("etcd endpoint %q: %w", name, err)
	}
	switch {
	case u.Scheme != "http" && u.Scheme != "https":
		return nil, fmt.Errorf("etcd endpoint %q: the scheme is %q, not http or https", name, u.Scheme)
	case u.Hostname() == "" || (u.Path != "" && u.Path != "/") || u.RawQuery != "" || u.User != nil:
		return nil, fmt.Errorf("etcd endpoint at %q is not a client URL: write it as %s://HOST:PORT", u.Host, u.Scheme)
	}
	port := u.Port()
	if port == "" {
		port = "2379"
	}
	u.Host = net.JoinHostPort(u.Hostname(), port)
	return u, nil
}

// Close closes all connections. Open streams end with an error.
func (c *Client) Close() error {
	var errs []error
	isTyped := func(e *endpoint) bool { return !e.isDiscovered() }
	for _, e := range slices.Concat(c.typed, slices.DeleteFunc(slices.Clone(c.endpoints), isTyped)) {
		if err := e.conn.Close(); err != nil {
			errs = append(errs, fmt.Errorf("close the connection to %s: %w", e.name, err))
		}
	}
	return errors.Join(errs...)
}

// Endpoints returns the endpoints in use without duplicates, the typed ones first.
func (c *Client) Endpoints() []string {
	var names []string
	for _, e := range c.endpoints {
		names = append(names, e.name)
	}
	return names
}

// find returns the endpoint with a name, or nil.
func (c *Client) find(name string) *endpoint {
	for _, e := range c.endpoints {
		if e.name == name {
			return e
		}
	}
	return nil
}

func (c *Client) endpoint(name string) (*endpoint, error) {
	if e := c.find(name); e != nil {
		return e, nil
	}
	return nil, fmt.Errorf("%q is not one of the endpoints %s", name, strings.Join(c.Endpoints(), ", "))
}

// call runs the request f on e, after authenticating if necessary. limit is the timeout, and 0 means no timeout except
// that of ctx. If the server no longer knows the token, call gets a new one and tries once more. It explains other
// errors.
func (c *Client) call(
	ctx context.Context, e *endpoint, op string, limit time.Duration, f func(context.Context) error,
) error {
	callerCtx := ctx
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	err := c.authenticate(ctx, e)
	if err == nil {
		if err = f(ctx); err != nil && isTokenRejected(err) && e.logsIn {
			c.forgetLogin(ctx, e)
			if err = c.authenticate(ctx, e); err == nil {
				err = f(ctx)
			}
		}
	}
	if err == nil {
		return nil
	}

	err = c.explain(callerCtx, e, op, limit, err)
	c.forgetUnanswered(ctx, e, err)
	return err
}

// callAny runs the request f on one endpoint after the other until one responds, beginning with the endpoint that
// responded last. If an endpoint rejects the request, callAny returns the error without trying the others.
func (c *Client) callAny(ctx context.Context, op string, f func(context.Context, *endpoint) error) error {
	c.mu.Lock()
	first := c.first
	c.mu.Unlock()
	var errs []error
	for i := range c.endpoints {
		n := (first + i) % len(c.endpoints)
		e := c.endpoints[n]
		err := c.call(ctx, e, op, c.options.DialTimeout, func(ctx context.Context) error { return f(ctx, e) })
		if err == nil {
			c.mu.Lock()
			c.first = n
			c.mu.Unlock()
			return nil
		}
		unavailable := errors.Is(err, ErrUnreachable) || errors.Is(err, ErrNoLeader) || errors.Is(err, errLearner)
		if ctx.Err() != nil || !unavailable {
			return err
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// authenticate gets a token for e, unless the endpoint has one or gets no password. etcd deletes a token five
// minutes after its last use.
func (c *Client) authenticate(ctx context.Context, e *endpoint) error {
	if !e.logsIn || e.token.isSet() {
		return nil
	}
	if shared := loginsIn(ctx); shared != nil {
		return shared.authenticate(ctx, c, e)
	}
	return c.logIn(ctx, e)
}

// logIn gets a new token for e.
func (c *Client) logIn(ctx context.Context, e *endpoint) error {
	answer, err := pb.NewAuthClient(e.conn).Authenticate(forQuorum(ctx), &pb.AuthenticateRequest{
		Name: c.options.Username, Password: c.options.Password,
	})
	if isAuthDisabled(err) {
		// The backup must not fail, but the operator probably believes that the cluster is protected.
		c.options.Log.Warn(AuthDisabled, "endpoint", e.name, "user", c.options.Username)
		e.token.disable()
		return nil
	}
	if err != nil {
		return authenticateError{err}
	}
	e.token.set(answer.Token)
	return nil
}

// token is the token of a member for the user name and password.
type token struct {
	mu       sync.Mutex
	value    string
	disabled bool // the cluster has authentication disabled
}

func (t *token) set(v string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.value, t.disabled = v, false
}

func (t *token) disable() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.value, t.disabled = "", true
}

func (t *token) get() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.value
}

func (t *token) isSet() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.value != "" || t.disabled
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (t *token) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.value == "" {
		return nil, nil
	}
	return map[string]string{"token": t.value}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials. Like etcd's own clients, requorum also sends
// tokens over connections without TLS if the operator configures http.
func (t *token) RequireTransportSecurity() bool { return false }

// AuthDisabled is a warning about the whole cluster, which each connection logs.
const AuthDisabled = "etcd has authentication disabled, although a user name is configured: " +
	"everyone who can connect can read and write all keys"

// HTTPURL returns the http or https URL for the requests to an endpoint. Only that of a socket differs from its name.
func (o Options) HTTPURL(endpoint string) string {
	if rest, isSocket := strings.CutPrefix(endpoint, "unix"); isSocket && o.Sockets {
		return "http" + rest
	}
	return endpoint
}
