package etcdtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// healthTimeout limits the wait until a member answers a linearizable read. It is long, because test machines are busy.
const healthTimeout = 90 * time.Second

// Options configure a cluster. The zero value means three members of [Latest] without TLS.
type Options struct {
	Version    string   // default Latest
	Members    int      // default 3
	Name       string   // default "etcd"; members are named NAME1, NAME2, …
	Dir        string   // for the members' data directories, logs and scripts; default t.TempDir()
	Token      string   // initial cluster token; default "requorum-test"
	TLS        bool     // for client connections, with client certificates
	PeerTLS    bool     // the same between members
	QuotaBytes int64    // of the database; default of etcd
	ExtraFlags []string // for every member, such as --snapshot-count=100
	NotStarted bool     // prepare everything, but do not start the members
}

// Cluster is a set of etcd servers on loopback, each with its own data directory.
type Cluster struct {
	Members []*Member
	Certs   *Certs // nil without TLS and PeerTLS

	// RootPassword is the password with which clients log in as root. If it is empty, they do not log in. EnableAuth
	// sets it. A test that restores another database must set it to the password there.
	RootPassword string

	opt           Options
	spawner       *spawner
	controlServer *controlServer // nil before the first call of Member.Commands
}

// StartCluster starts a cluster and waits until every member is healthy. The members end with t. If t has failed, the
// ends of their logs are printed. With -short, StartCluster skips the test.
func StartCluster(t testing.TB, opt Options) *Cluster {
	t.Helper()
	need.Tier(t, need.Test)
	if opt.Version == "" {
		opt.Version = Latest
	}
	if opt.Members == 0 {
		opt.Members = 3
	}
	if opt.Name == "" {
		opt.Name = "etcd"
	}
	if opt.Dir == "" {
		opt.Dir = t.TempDir()
	}
	if opt.Token == "" {
		opt.Token = "requorum-test"
	}
	c := &Cluster{opt: opt, spawner: newSpawner()}
	t.Cleanup(func() { c.cleanup(t) })
	if opt.TLS || opt.PeerTLS {
		c.Certs = NewCerts(t, filepath.Join(opt.Dir, "certs"))
	}
	const attempts = 3
	for attempt := 1; ; attempt++ {
		c.Members = nil
		for range opt.Members {
			c.prepareMember(t)
		}
		initial := c.InitialCluster()
		for _, m := range c.Members {
			m.Args = c.args(t, m, initial, "new")
		}
		if opt.NotStarted {
			return c
		}
		err := c.tryStart(t.Context())
		if err == nil {
			return c
		}
		if attempt == attempts || !c.isPortTaken() {
			t.Fatalf("start a cluster of etcd %s: %v", opt.Version, err)
		}
		// Another program took a port after it was reserved.
		for _, m := range c.Members {
			m.Kill(t)
			m.Wipe(t)
		}
	}
}

func (c *Cluster) tryStart(ctx context.Context) error {
	for _, m := range c.Members {
		if err := m.process.start(m.Args); err != nil {
			return fmt.Errorf("start %s: %w", m.Name, err)
		}
	}
	for _, m := range c.Members {
		if err := m.waitHealthy(ctx); err != nil {
			return err
		}
	}
	return nil
}

// isPortTaken reports whether a member could not listen on its port.
func (c *Cluster) isPortTaken() bool {
	for _, m := range c.Members {
		log, err := os.ReadFile(m.LogFile)
		if err == nil && strings.Contains(string(log), "address already in use") {
			return true
		}
	}
	return false
}

// prepareMember adds a member with ports and directories, but without arguments.
func (c *Cluster) prepareMember(t testing.TB) *Member {
	t.Helper()
	var name string
	isTaken := func(m *Member) bool { return m.Name == name } // after a test has taken an earlier member out
	for n := len(c.Members) + 1; name == "" || slices.ContainsFunc(c.Members, isTaken); n++ {
		name = fmt.Sprint(c.opt.Name, n)
	}
	dir := filepath.Join(c.opt.Dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	m := &Member{
		Name:      name,
		Version:   c.opt.Version,
		Dir:       dir,
		DataDir:   filepath.Join(dir, "data"),
		LogFile:   filepath.Join(dir, "etcd.log"),
		ClientURL: fmt.Sprintf("%s://127.0.0.1:%d", scheme(c.opt.TLS), FreePort(t)),
		PeerURL:   fmt.Sprintf("%s://127.0.0.1:%d", scheme(c.opt.PeerTLS), FreePort(t)),
		cluster:   c,
	}
	m.process = &process{spawner: c.spawner, log: m.LogFile, marker: filepath.Join(dir, "running")}
	if _, isBenchmark := t.(*testing.B); !isBenchmark {
		// Several members share a processor. Threads that wake each other would only take time from the other tests.
		m.process.env = []string{"GOMAXPROCS=1"}
	}
	c.Members = append(c.Members, m)
	return m
}

func scheme(tls bool) string {
	if tls {
		return "https"
	}
	return "http"
}

// args returns the command line of a member.
func (c *Cluster) args(t testing.TB, m *Member, initialCluster, state string) []string {
	t.Helper()
	args := []string{
		Binary(t, "etcd", m.Version),
		"--name=" + m.Name,
		"--data-dir=" + m.DataDir,
		"--listen-client-urls=" + m.ClientURL,
		"--advertise-client-urls=" + m.ClientURL,
		"--listen-peer-urls=" + m.PeerURL,
		"--initial-advertise-peer-urls=" + m.PeerURL,
		"--initial-cluster=" + initialCluster,
		"--initial-cluster-token=" + c.opt.Token,
		"--initial-cluster-state=" + state,
		"--logger=zap",
		"--bcrypt-cost=4", // the cheapest: each client that logs in costs the server a hash
	}
	// Tests kill processes, but not the system, so it writes everything. A busy disk must not cause elections. Version
	// 3.4 does not have the flag, and benchmarks measure the disk.
	if _, isBenchmark := t.(*testing.B); !isBenchmark && m.Version != V34 {
		args = append(args, "--unsafe-no-fsync")
	}
	if c.opt.TLS {
		args = append(args, "--cert-file="+c.Certs.Server.Cert, "--key-file="+c.Certs.Server.Key,
			"--trusted-ca-file="+c.Certs.CA, "--client-cert-auth")
	}
	if c.opt.PeerTLS {
		args = append(args, "--peer-cert-file="+c.Certs.Server.Cert, "--peer-key-file="+c.Certs.Server.Key,
			"--peer-trusted-ca-file="+c.Certs.CA, "--peer-client-cert-auth")
	}
	if c.opt.QuotaBytes != 0 {
		args = append(args, fmt.Sprintf("--quota-backend-bytes=%d", c.opt.QuotaBytes))
	}
	return append(args, c.opt.ExtraFlags...)
}

func (c *Cluster) cleanup(t testing.TB) {
	if c.controlServer != nil {
		c.controlServer.close()
	}
	for _, m := range c.Members {
		if err := m.process.end(syscall.SIGKILL); err != nil {
			t.Errorf("end %s: %v", m.Name, err)
		}
	}
	c.spawner.close()
	if t.Failed() {
		for _, m := range c.Members {
			t.Logf("log of %s ends:\n%s", m.Name, m.LogTail(12))
		}
	}
}

// InitialCluster returns the names and peer URLs of all members in the format of --initial-cluster.
func (c *Cluster) InitialCluster() string {
	var pairs []string
	for _, m := range c.Members {
		pairs = append(pairs, m.Name+"="+m.PeerURL)
	}
	return strings.Join(pairs, ",")
}

// Token returns the initial cluster token of the first start.
func (c *Cluster) Token() string { return c.opt.Token }

// Endpoints returns the client URLs of all members, running or not.
func (c *Cluster) Endpoints() []string {
	var urls []string
	for _, m := range c.Members {
		urls = append(urls, m.ClientURL)
	}
	return urls
}

// Start starts every member that is not running, and waits until all are healthy.
func (c *Cluster) Start(t testing.TB) {
	t.Helper()
	if err := c.tryStart(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Stop ends every member with SIGTERM.
func (c *Cluster) Stop(t testing.TB) {
	t.Helper()
	for _, m := range c.Members {
		m.Stop(t)
	}
}

// Kill ends every member with SIGKILL.
func (c *Cluster) Kill(t testing.TB) {
	t.Helper()
	for _, m := range c.Members { // at once, or the others would take writes until the first has ended
		_ = m.process.signal(syscall.SIGKILL) // Kill reports what fails
	}
	for _, m := range c.Members {
		m.Kill(t)
	}
}

// Wipe removes all data directories. No member may be running.
func (c *Cluster) Wipe(t testing.TB) {
	t.Helper()
	for _, m := range c.Members {
		m.Wipe(t)
	}
}

// WaitHealthy waits until every member answers a linearizable read.
func (c *Cluster) WaitHealthy(t testing.TB) {
	t.Helper()
	for _, m := range c.Members {
		m.WaitHealthy(t)
	}
}

// ClientConfig returns the configuration of a client for the given endpoints, or else for all members. It contains the
// client certificate and, if RootPassword is set, the login as root.
func (c *Cluster) ClientConfig(endpoints ...string) clientv3.Config {
	if len(endpoints) == 0 {
		endpoints = c.Endpoints()
	}
	cfg := clientv3.Config{
		Endpoints:   endpoints,
		DialTimeout: 10 * time.Second,
		Logger:      zap.NewNop(),
	}
	if c.opt.TLS {
		cfg.TLS = c.Certs.ClientTLS(c.Certs.Client)
	}
	if c.RootPassword != "" {
		cfg.Username, cfg.Password = "root", c.RootPassword
	}
	return cfg
}

// Client returns a client with the configuration of [Cluster.ClientConfig]. It is closed when t ends.
func (c *Cluster) Client(t testing.TB, endpoints ...string) *clientv3.Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
	defer cancel()
	// The login needs a quorum, and can take long on a busy machine.
	client, err := retryResponse(ctx, func() (*clientv3.Client, error) {
		client, err := clientv3.New(c.ClientConfig(endpoints...))
		if errors.Is(err, context.DeadlineExceeded) {
			err = rpctypes.ErrTimeout
		}
		return client, err
	})
	if err != nil {
		t.Fatalf("connect to %s: %v", c.opt.Name, err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// Leader returns the leader. If there is none, it waits for an election.
func (c *Cluster) Leader(t testing.TB) *Member {
	t.Helper()
	var leader *Member
	err := poll(t.Context(), healthTimeout, func(ctx context.Context) error {
		for _, m := range c.Members {
			if !m.Running() {
				continue
			}
			if s, err := m.status(ctx); err == nil && s.Leader != 0 && s.Leader == s.Header.MemberId {
				leader = m
				return nil
			}
		}
		return errors.New("no running member is the leader")
	})
	if err != nil {
		t.Fatalf("find the leader: %v", err)
	}
	return leader
}

// Followers returns the running members with a vote, except the leader.
func (c *Cluster) Followers(t testing.TB) []*Member {
	t.Helper()
	leader := c.Leader(t)
	var followers []*Member
	for _, m := range c.Members {
		if m == leader || !m.Running() {
			continue
		}
		if !m.Status(t).IsLearner {
			followers = append(followers, m)
		}
	}
	return followers
}

// NewMachine returns a member that the cluster does not know, and that has never run.
func (c *Cluster) NewMachine(t testing.TB) *Member {
	t.Helper()
	m := c.prepareMember(t)
	m.Args = c.args(t, m, c.InitialCluster(), "existing")
	return m
}

// AddMember adds a member with a vote to the running cluster, starts it and waits until it is healthy.
func (c *Cluster) AddMember(t testing.TB) *Member {
	t.Helper()
	m := c.addMember(t, func(ctx context.Context, client *clientv3.Client, url string) error {
		_, err := client.MemberAdd(ctx, []string{url})
		return err
	})
	m.WaitHealthy(t)
	return m
}

// AddLearner adds a learner to the running cluster, starts it and waits until it responds.
func (c *Cluster) AddLearner(t testing.TB) *Member {
	t.Helper()
	m := c.addMember(t, func(ctx context.Context, client *clientv3.Client, url string) error {
		_, err := client.MemberAddAsLearner(ctx, []string{url})
		return err
	})
	err := poll(t.Context(), healthTimeout, func(ctx context.Context) error {
		_, err := m.status(ctx)
		return err
	})
	if err != nil {
		t.Fatalf("wait for the learner %s: %v", m.Name, err)
	}
	return m
}

func (c *Cluster) addMember(
	t testing.TB, register func(ctx context.Context, client *clientv3.Client, url string) error,
) *Member {
	t.Helper()
	client := c.Client(t)
	m := c.NewMachine(t)
	// After an election, the leader rejects new members until it has a connection to all others. An attempt can also
	// succeed without a response, and must not be repeated then.
	err := poll(t.Context(), healthTimeout, func(ctx context.Context) error {
		err := register(ctx, client, m.PeerURL)
		if err == nil {
			return nil
		}
		for _, other := range c.Members {
			if other != m && other.Running() && other.knowsMember(ctx, m.PeerURL) {
				return nil
			}
		}
		return err
	})
	if err != nil {
		t.Fatalf("add the member %s: %v", m.Name, err)
	}
	m.Start(t)
	return m
}

// poll calls f until it succeeds. Each call has a timeout of a few seconds. After the timeout, or when ctx ends, poll
// returns the last error.
func poll(ctx context.Context, timeout time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		attemptCtx, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := f(attemptCtx)
		cancel()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not within %v: %w", timeout, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}
