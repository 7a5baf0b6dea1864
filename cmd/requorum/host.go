package main

import (
	"errors"
	"slices"
	"sync"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/hosts/hostrpc"
	"github.com/requorum/requorum/internal/hosts/statefulset"
	"github.com/requorum/requorum/internal/store/progress"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/restore/ssh"
)

// host returns the host on which a member runs.
func (t *target) host(m config.Member, reporter *progress.Reporter) (restore.Host, error) {
	if s := t.cluster.StatefulSet; s != nil {
		return t.podHost(s.Open(), m, reporter), nil
	}
	if m.Host.Local() {
		return local.Among(config.Restored(t.cluster.Members)), nil
	}
	if err := t.prepareHosts(t.cfg, reporter); err != nil {
		return nil, err
	}
	h, err := t.ssh.Host(string(m.Host))
	if err != nil {
		return nil, usage("member %s of cluster %s: %v", m.Name, t.cluster.Name, err)
	}
	return h, nil
}

// pods are the StatefulSets in which this process may have started helpers.
type pods struct {
	mu   sync.Mutex
	sets map[*statefulset.Set]*hostrpc.Pool
}

func (t *target) podHost(set *statefulset.Set, m config.Member, reporter *progress.Reporter) restore.Host {
	p := &t.tunnels.pods
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sets == nil {
		p.sets = map[*statefulset.Set]*hostrpc.Pool{}
	}
	if p.sets[set] == nil {
		p.sets[set] = &hostrpc.Pool{Version: t.build.Version, Setting: "statefulset.image", SpoolDir: string(t.cfg.SpoolDir),
			Dead: local.Dead, Log: t.log()}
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

// hosts returns the hosts of all members. ssh(1) evaluates their settings at the same time. It opens no connection.
func (t *target) hosts(reporter *progress.Reporter) ([]restore.Host, error) {
	if slices.ContainsFunc(t.cluster.Members, func(m config.Member) bool { return !m.Host.Local() }) {
		if err := t.prepareHosts(t.cfg, reporter); err != nil { // once, before the concurrent calls
			return nil, err
		}
	}
	hosts, errs := make([]restore.Host, len(t.cluster.Members)), make([]error, len(t.cluster.Members))
	var wg sync.WaitGroup
	for i, m := range t.cluster.Members {
		wg.Go(func() { hosts[i], errs[i] = t.host(m, reporter) })
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	return hosts, nil
}

// prepareHosts prepares SSH for members on other machines. It opens no connection.
func (env *Env) prepareHosts(cfg *config.Config, reporter *progress.Reporter) error {
	if env.ssh != nil {
		return nil
	}
	if err := cfg.Require("ssh"); err != nil {
		return err
	}
	o := env.sshOptions(cfg)
	if reporter != nil {
		o.Progress = reporter
	}
	var err error
	if env.ssh, err = ssh.New(o); err != nil {
		return usage("ssh: %v", err)
	}
	return nil
}

// sshOptions returns the configuration's options for SSH.
func (env *Env) sshOptions(cfg *config.Config) ssh.Options {
	o := cfg.SSH.Options()
	o.Version, o.SpoolDir, o.Dead, o.Log, o.Cache =
		env.build.Version, string(cfg.SpoolDir), local.Dead, env.log(), &env.tunnels.sshConfig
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
func (t *target) sshTunnel() *ssh.Tunnel {
	ts := t.tunnels
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.of[t.cfg] == nil {
		if ts.of == nil {
			ts.of = map[*config.Config]*ssh.Tunnel{}
		}
		ts.of[t.cfg] = ssh.NewTunnel(t.sshOptions(t.cfg))
	}
	return ts.of[t.cfg]
}

func (ts *tunnels) close() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, t := range ts.of {
		t.Close()
	}
	ts.of = nil
}

// disconnectHosts ends the SSH connections.
func (env *Env) disconnectHosts() {
	env.tunnels.close()
	if err := env.tunnels.pods.close(); err != nil {
		env.log().Warn("remove the helper pods", "error", err)
	}
	env.closeSSH()
}

func (env *Env) closeSSH() {
	if env.ssh == nil {
		return
	}
	if err := env.ssh.Close(); err != nil {
		env.log().Warn("leave the hosts", "error", err)
	}
	env.ssh = nil
}

// memberHosts returns the members of the cluster with their hosts. It opens no connection.
func (t *target) memberHosts() ([]restore.Placed, error) {
	hosts, err := t.hosts(t.reporter)
	if err != nil {
		return nil, err
	}
	var all []restore.Placed
	for i, m := range t.cluster.Members {
		all = append(all, restore.Placed{On: hosts[i], Member: m.Restored()})
	}
	return all, nil
}
