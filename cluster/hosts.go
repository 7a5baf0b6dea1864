package cluster

import (
	"cmp"
	"errors"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore/files"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/restore/ssh"
	"github.com/requorum/requorum/restore/statefulset"
)

// Host returns the host on which a member runs.
func (c *Cluster) Host(m config.Member, reporter *progress.Reporter) (hostapi.Host, error) {
	if s := c.Settings.StatefulSet; s != nil {
		return c.podHost(s.Open(), m, reporter), nil
	}
	if m.Host.Local() {
		return local.Among(config.Restored(c.Settings.Members)), nil
	}
	if err := c.Session.PrepareHosts(c.Config, reporter); err != nil {
		return nil, err
	}
	h, err := c.Session.SSH.Host(string(m.Host))
	if err != nil {
		return nil, message.Usage("member %s of cluster %s: %v", m.Name, c.Settings.Name, err)
	}
	return h, nil
}

// pods are the StatefulSets in which this process may have started helpers.
type pods struct {
	mu   sync.Mutex
	sets map[*statefulset.Set]*ssh.Pool
}

func (c *Cluster) podHost(set *statefulset.Set, m config.Member, reporter *progress.Reporter) hostapi.Host {
	p := &c.Session.tunnels.pods
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sets == nil {
		p.sets = map[*statefulset.Set]*ssh.Pool{}
	}
	if p.sets[set] == nil {
		p.sets[set] = &ssh.Pool{Version: c.Session.Version, Setting: "statefulset.image",
			SpoolDir: string(c.Config.SpoolDir),
			Dead:     local.Dead, Log: c.Log()}
		if reporter != nil {
			p.sets[set].Progress = reporter
		}
	}
	return set.Host(string(m.Host), p.sets[set])
}

func (p *pods) close() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for set, pool := range p.sets {
		err = errors.Join(err, set.Close(), pool.Close())
	}
	p.sets = nil
	return err
}

// Place returns machines with their hosts. ssh(1) evaluates their settings at the same time. It opens no connection.
func (c *Cluster) Place(machines []config.Member) ([]hostapi.Placed, error) {
	if slices.ContainsFunc(machines, func(m config.Member) bool { return !m.Host.Local() }) {
		if err := c.Session.PrepareHosts(c.Config, c.Reporter()); err != nil { // once, before the concurrent calls
			return nil, err
		}
	}
	placed, errs := make([]hostapi.Placed, len(machines)), make([]error, len(machines))
	var wg sync.WaitGroup
	for i, m := range machines {
		placed[i].Member = m.Restored()
		wg.Go(func() { placed[i].On, errs[i] = c.Host(m, c.Reporter()) })
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return placed, nil
}

// connectApart returns the hosts with connections of their own, because serve takes several backups at once.
func (c *Cluster) connectApart() (open files.OpenHost, disconnect func() error, err error) {
	remote, err := ssh.New(c.Session.SSHOptions(c.Config))
	if err != nil {
		return nil, nil, err
	}
	return func(host string) (hostapi.Host, error) {
		if host == hostapi.HostLocal {
			return local.New(local.Options{}), nil
		}
		return remote.Host(host)
	}, remote.Close, nil
}

// PrepareHosts prepares SSH for members on other machines. It opens no connection.
func (s *Session) PrepareHosts(cfg *config.Config, reporter *progress.Reporter) error {
	return s.PrepareHostsWith(cfg, s.SSHOptions(cfg), reporter)
}

// PrepareHostsWith is like PrepareHosts, with changed [Session.SSHOptions].
func (s *Session) PrepareHostsWith(cfg *config.Config, o ssh.Options, reporter *progress.Reporter) error {
	if s.SSH != nil {
		return nil
	}
	if err := cfg.Require("ssh"); err != nil {
		return err
	}
	o.Progress = reporter // nil shows nothing
	var err error
	if s.SSH, err = ssh.New(o); err != nil {
		return message.Usage("ssh: %v", err)
	}
	return nil
}

// TimerSSHOptions returns the options for SSH that the daily check has, which root runs without a caller.
func (s *Session) TimerSSHOptions(cfg *config.Config) ssh.Options {
	o := s.SSHOptions(cfg)
	o.Caller, o.Log = "root", slog.New(slog.DiscardHandler)
	return o
}

// SSHOptions returns the configuration's options for SSH.
func (s *Session) SSHOptions(cfg *config.Config) ssh.Options {
	o := cfg.SSH.Options()
	o.Version, o.SpoolDir, o.Dead, o.Log, o.Cache =
		s.Version, string(cfg.SpoolDir), local.Dead, s.Operator.Log(), &s.tunnels.sshConfig
	o.Caller = cmp.Or(process.SudoUser(), Username())
	return o
}

// tunnels has one SSH tunnel for each configuration. Through it, requorum connects to members that are behind jump
// hosts. All connections of a tunnel share its logins.
type tunnels struct {
	mu        sync.Mutex
	of        map[*config.Config]*ssh.Tunnel
	sshConfig ssh.ConfigCache // for restores, too
	pods      pods
}

// Tunnel returns the tunnel for the target's configuration. It opens no connection.
func (c *Cluster) Tunnel() *ssh.Tunnel {
	ts := c.Session.tunnels
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.of[c.Config] == nil {
		if ts.of == nil {
			ts.of = map[*config.Config]*ssh.Tunnel{}
		}
		ts.of[c.Config] = ssh.NewTunnel(c.Session.SSHOptions(c.Config))
	}
	return ts.of[c.Config]
}

func (ts *tunnels) close() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, tunnel := range ts.of {
		tunnel.Close()
	}
	ts.of = nil
}

// Close ends the SSH connections.
func (s *Session) Close() {
	if s.stopAsking != nil {
		s.stopAsking()
	}
	s.hanging.Close()
	s.tunnels.close()
	s.removeHelperPods()
	s.LogOut()
}

func (s *Session) removeHelperPods() {
	if err := s.tunnels.pods.close(); err != nil {
		s.Operator.Log().Warn("remove the helper pods", "error", err)
	}
}

// LogOut ends the SSH logins, and keeps the tunnels.
func (s *Session) LogOut() {
	if s.SSH != nil && s.SSH != s.sharedSSH {
		if err := s.SSH.Close(); err != nil {
			s.Operator.Log().Warn("leave the hosts", "error", err)
		}
	}
	s.SSH = nil
}

// MemberHosts returns the members of the cluster with their hosts. It opens no connection.
func (c *Cluster) MemberHosts() ([]hostapi.Placed, error) { return c.Place(c.Settings.Members) }

// HostTimeout limits the wait for a host that is asked what runs on it.
const HostTimeout = 30 * time.Second

// SSHHost returns the URL by which a user reaches the machine with a peer URL, or "".
func SSHHost(user string, peerURLs []string) string {
	u, err := url.Parse(cmp.Or(peerURLs...))
	if err != nil || u.Hostname() == "" {
		return ""
	}
	host := u.Hostname()
	if ip := net.ParseIP(host); ip != nil && ip.To4() == nil {
		host = "[" + host + "]"
	}
	return "ssh://" + strings.TrimPrefix(user+"@", "@") + host
}
