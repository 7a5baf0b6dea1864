package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/sys/patience"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/restore/ssh"
)

// HostTimeout limits the wait for a host that is asked what runs on it.
const HostTimeout = 30 * time.Second

// inspectHosts finds out by SSH how the members on other machines run. It records for each member what prevented that.
func inspectHosts(ctx context.Context, hosts *ssh.Hosts, user string, members []foundMember) error {
	var wg sync.WaitGroup
	for i := range members {
		m := &members[i]
		if m.flags != nil || m.problem != nil || SSHHost("root", m.PeerURLs) == "" {
			continue
		}
		wg.Go(func() {
			ctx, cancel := patience.Limit(ctx, HostTimeout, fmt.Errorf("no answer for %s", HostTimeout))
			defer cancel()
			m.problem = inspectHost(ctx, hosts, user, m)
		})
	}
	wg.Wait()
	return ctx.Err()
}

// inspectHost logs in as user, as root, or as the SSH configuration has it, whichever works.
func inspectHost(ctx context.Context, hosts *ssh.Hosts, user string, m *foundMember) error {
	var failed error
	for _, user := range slices.Compact([]string{user, "root", ""}) {
		m.host = SSHHost(user, m.PeerURLs)
		there, err := askServers(ctx, hosts, m.host)
		if err == nil {
			return m.findOn(there)
		}
		failed = errors.Join(failed, err)
	}
	m.host = SSHHost("root", m.PeerURLs)
	return failed
}

// askServers returns the etcd servers that run on a host.
func askServers(ctx context.Context, hosts *ssh.Hosts, name string) (there machine, err error) {
	host, err := hosts.Host(name)
	if err != nil {
		return there, err
	}
	if err := askHost(ctx, host, "servers", &there.servers); err != nil {
		return there, err
	}
	if slices.ContainsFunc(there.servers, func(s local.Server) bool { return s.Service.Docker != "" }) {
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
func (m *foundMember) findOn(there machine, containers ...string) error {
	if !there.around(containers).assign(m) {
		return fmt.Errorf("%s: no etcd with the peer URL %s runs there", m.host, first(m.PeerURLs))
	}
	return nil
}

// SSHHost returns the URL by which a user reaches the machine with a peer URL, or "".
func SSHHost(user string, peerURLs []string) string {
	u, err := url.Parse(first(peerURLs))
	if err != nil || u.Hostname() == "" {
		return ""
	}
	host := u.Hostname()
	if ip := net.ParseIP(host); ip != nil && ip.To4() == nil {
		host = "[" + host + "]"
	}
	return "ssh://" + strings.TrimPrefix(user+"@", "@") + host
}

// oneLine returns the text of an error for a comment or a warning.
func oneLine(err error) string { return safetext.Line(strings.Join(strings.Fields(err.Error()), " ")) }
