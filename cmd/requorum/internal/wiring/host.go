package wiring

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/repair"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/restore/ssh"
	"github.com/requorum/requorum/restore/statefulset"
)

// Host returns the host on which a member runs.
func (t *Target) Host(m config.Member, reporter *progress.Reporter) (restore.Host, error) {
	if s := t.Cluster.StatefulSet; s != nil {
		return t.podHost(s.Open(), m, reporter), nil
	}
	if m.Host.Local() {
		return local.Among(config.Restored(t.Cluster.Members)), nil
	}
	if err := t.PrepareHosts(t.Config, reporter); err != nil {
		return nil, err
	}
	h, err := t.SSH.Host(string(m.Host))
	if err != nil {
		return nil, cli.Usage("member %s of cluster %s: %v", m.Name, t.Cluster.Name, err)
	}
	return h, nil
}

// pods are the StatefulSets in which this process may have started helpers.
type pods struct {
	mu   sync.Mutex
	sets map[*statefulset.Set]*ssh.Pool
}

func (t *Target) podHost(set *statefulset.Set, m config.Member, reporter *progress.Reporter) restore.Host {
	p := &t.tunnels.pods
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sets == nil {
		p.sets = map[*statefulset.Set]*ssh.Pool{}
	}
	if p.sets[set] == nil {
		p.sets[set] = &ssh.Pool{Version: t.Build.Version, Setting: "statefulset.image",
			SpoolDir: string(t.Config.SpoolDir),
			Dead:     local.Dead, Log: t.Log()}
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
func (t *Target) Place(machines []config.Member) ([]restore.Placed, error) {
	if slices.ContainsFunc(machines, func(m config.Member) bool { return !m.Host.Local() }) {
		if err := t.PrepareHosts(t.Config, t.Reporter); err != nil { // once, before the concurrent calls
			return nil, err
		}
	}
	placed, errs := make([]restore.Placed, len(machines)), make([]error, len(machines))
	var wg sync.WaitGroup
	for i, m := range machines {
		placed[i].Member = m.Restored()
		wg.Go(func() { placed[i].On, errs[i] = t.Host(m, t.Reporter) })
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return placed, nil
}

// connectApart returns the hosts with connections of their own, because serve takes several backups at once.
func (t *Target) connectApart() (open repair.OpenHost, disconnect func() error, err error) {
	remote, err := ssh.New(t.sshOptions(t.Config))
	if err != nil {
		return nil, nil, err
	}
	return func(host string) (restore.Host, error) {
		if host == restore.HostLocal {
			return local.New(local.Options{}), nil
		}
		return remote.Host(host)
	}, remote.Close, nil
}

// PrepareHosts prepares SSH for members on other machines. It opens no connection.
func (env *Env) PrepareHosts(cfg *config.Config, reporter *progress.Reporter) error {
	return env.prepareHostsWith(cfg, env.sshOptions(cfg), reporter)
}

func (env *Env) prepareHostsWith(cfg *config.Config, o ssh.Options, reporter *progress.Reporter) error {
	if env.SSH != nil {
		return nil
	}
	if l := env.lender; l != nil && l.SSH != nil {
		env.SSH = l.SSH
		l.transfers.reporter.Store(reporter)
		return nil
	}
	if err := cfg.Require("ssh"); err != nil {
		return err
	}
	env.transfers = new(transfers)
	env.transfers.reporter.Store(reporter)
	o.Progress = env.transfers
	var err error
	if env.SSH, err = ssh.New(o); err != nil {
		return cli.Usage("ssh: %v", err)
	}
	return nil
}

// TimerSSHOptions returns the options for SSH that the daily check has, which root runs without a caller.
func (env *Env) TimerSSHOptions(cfg *config.Config) ssh.Options {
	o := env.sshOptions(cfg)
	o.Caller, o.Log = "root", slog.New(slog.DiscardHandler)
	return o
}

// sshOptions returns the configuration's options for SSH.
func (env *Env) sshOptions(cfg *config.Config) ssh.Options {
	o := cfg.SSH.Options()
	o.Version, o.SpoolDir, o.Dead, o.Log, o.Cache =
		env.Build.Version, string(cfg.SpoolDir), local.Dead, env.Log(), &env.tunnels.sshConfig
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

// sshTunnel returns the tunnel for the target's configuration. It opens no connection.
func (t *Target) sshTunnel() *ssh.Tunnel {
	if t.lender != nil {
		return t.lender.sshTunnel()
	}
	ts := t.tunnels
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.of[t.Config] == nil {
		if ts.of == nil {
			ts.of = map[*config.Config]*ssh.Tunnel{}
		}
		ts.of[t.Config] = ssh.NewTunnel(t.sshOptions(t.Config))
	}
	return ts.of[t.Config]
}

func (ts *tunnels) close() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, t := range ts.of {
		t.Close()
	}
	ts.of = nil
}

// DisconnectHosts ends the SSH connections.
func (env *Env) DisconnectHosts() {
	if env.stopAsking != nil {
		env.stopAsking()
	}
	env.hanging.Close()
	env.tunnels.close()
	if err := env.tunnels.pods.close(); err != nil {
		env.Log().Warn("remove the helper pods", "error", err)
	}
	env.closeSSH()
}

func (env *Env) closeSSH() {
	if env.SSH == nil {
		return
	}
	if l := env.lender; l != nil && l.SSH == env.SSH {
		l.transfers.reporter.Store(l.Reporter)
	} else if err := env.SSH.Close(); err != nil {
		env.Log().Warn("leave the hosts", "error", err)
	}
	env.SSH = nil
}

// MemberHosts returns the members of the cluster with their hosts. It opens no connection.
func (t *Target) MemberHosts() ([]restore.Placed, error) { return t.Place(t.Cluster.Members) }
