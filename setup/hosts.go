package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/ssh"
)

// logInOnOthers inspects the members and the API servers on other machines. If root gets in nowhere, it tries the SSH
// settings of the user who has called sudo.
func (c *FoundCluster) logInOnOthers(ctx context.Context, cfg *config.Config, o inspectOptions) error {
	if o.Configured != nil {
		cfg = o.Configured
	}
	try := func(cfg *config.Config, user string, found *FoundCluster) error {
		hosts, err := o.openHosts(cfg)
		if err != nil {
			return err
		}
		users := usersAfter(user)
		if o.SSHUser != "" {
			users = []string{o.SSHUser}
		}
		if err := inspectHosts(ctx, hosts, users, found.members); err != nil {
			return err
		}
		found.findControlPlane(ctx, hosts, users, o)
		return ctx.Err()
	}
	again := *c
	again.members = slices.Clone(c.members)
	if err := try(cfg, cmp.Or(cfg.SSH.LocalUser, o.user), c); err != nil {
		return err
	}
	if o.sudoUser == "" || usesSSH(o.Configured) || c.hasLoggedIn() || !c.wasKeptOut() {
		return nil
	}
	borrowed := *cfg
	borrowed.SSH.LocalUser, o.announce = o.sudoUser, nil
	if err := try(&borrowed, o.sudoUser, &again); err != nil {
		return err
	}
	if again.hasLoggedIn() {
		*c = again
		c.localUser = o.sudoUser
		return nil
	}
	for i, m := range again.members {
		if c.members[i].wasKeptOut() {
			c.members[i].problem = fmt.Errorf("%w; with the keys of %s: %w", c.members[i].problem, o.sudoUser, m.problem)
		}
	}
	_, err := o.openHosts(cfg) // for the commands that follow
	return err
}

// usersAfter returns a user and those that are tried after it. "" is the one that the SSH configuration has.
func usersAfter(user string) []string { return slices.Compact([]string{user, "root", ""}) }

// usesSSH reports whether a configuration, which can be nil, depends on its SSH settings.
func usesSSH(cfg *config.Config) bool {
	return cfg != nil && (cfg.SSH.LocalUser != "" || slices.ContainsFunc(cfg.Sorted(), func(cl *config.Cluster) bool {
		return slices.ContainsFunc(cl.Members, func(m config.Member) bool { return !m.Host.Local() })
	}))
}

// hasLoggedIn reports whether another machine was inspected.
func (c *FoundCluster) hasLoggedIn() bool {
	return slices.ContainsFunc(c.members, foundMember.wasLoggedIn) ||
		slices.ContainsFunc(c.controlPlane, func(m foundMachine) bool { return m.host != "" && m.manifests != nil })
}

// wasKeptOut reports whether another machine has answered, but could not be inspected.
func (c *FoundCluster) wasKeptOut() bool {
	return slices.ContainsFunc(c.members, foundMember.wasKeptOut) ||
		slices.ContainsFunc(c.controlPlane, func(m foundMachine) bool { return isKeptOut(m.problem) })
}

func (m foundMember) wasLoggedIn() bool { return m.host != "" && m.flags != nil }

// wasKeptOut reports whether the inspection of the member's host has failed for another reason than a timeout.
func (m foundMember) wasKeptOut() bool {
	return m.host != "" && isKeptOut(m.problem)
}

func isKeptOut(problem error) bool { return problem != nil && !errors.As(problem, new(*ssh.LostError)) }

// inspectHosts finds out by SSH how the members on other machines run. It records for each member what prevented that.
func inspectHosts(ctx context.Context, hosts *ssh.Hosts, users []string, members []foundMember) error {
	var wg sync.WaitGroup
	for i := range members {
		m := &members[i]
		if m.flags != nil || m.problem != nil || cluster.SSHHost("root", m.machineURLs()) == "" {
			continue
		}
		wg.Go(func() {
			ctx, cancel := timeout.Limit(ctx, cluster.HostTimeout, fmt.Errorf("no answer for %s", cluster.HostTimeout))
			defer cancel()
			m.problem = inspectHost(ctx, hosts, users, m)
		})
	}
	wg.Wait()
	return ctx.Err()
}

// inspectHost logs in as the first of the users that works. A cause that several share is returned once.
func inspectHost(ctx context.Context, hosts *ssh.Hosts, users []string, m *foundMember) error {
	var failures []error
	for _, user := range users {
		m.host = cluster.SSHHost(user, m.machineURLs())
		there, err := askServers(ctx, hosts, m.host)
		if err == nil {
			return m.findOn(there)
		}
		cause := func(err error) string { return hostURL.ReplaceAllString(err.Error(), "") }
		if !slices.ContainsFunc(failures, func(e error) bool { return cause(e) == cause(err) }) {
			failures = append(failures, err)
		}
	}
	m.host = cluster.SSHHost(users[0], m.machineURLs())
	return errors.Join(failures...)
}

var hostURL = regexp.MustCompile(`ssh://\S+`)

// askServers returns the etcd servers that run on a host.
func askServers(ctx context.Context, hosts *ssh.Hosts, name string) (there hostServers, err error) {
	host, err := hosts.Host(name)
	if err != nil {
		return there, err
	}
	if err := askHost(ctx, host, "servers", &there.servers); err != nil {
		return there, err
	}
	if slices.ContainsFunc(there.servers, isContainer) {
		err = askHost(ctx, host, "containers", &there.containers)
	}
	return there, err
}

// askHost runs a command of host-agent, and decodes its answer.
func askHost[T any](ctx context.Context, host *ssh.Host, command string, answer *T) error {
	line, err := host.Output(ctx, command)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(line, answer); err != nil {
		return fmt.Errorf("%s: unexpected output: %w", host, err)
	}
	return nil
}

// findOn records which of the servers on its host the member is. containers are those that are configured.
func (m *foundMember) findOn(there hostServers, containers ...string) error {
	if !there.around(containers).assign(m) {
		return fmt.Errorf("%s: no etcd with the peer URL %s runs there", m.host, first(m.PeerURLs))
	}
	return nil
}

// oneLine returns the text of an error for a comment or a warning.
func oneLine(err error) string {
	return message.SafeLine(strings.Join(strings.Fields(err.Error()), " "))
}
