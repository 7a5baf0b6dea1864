package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/ssh"
)

// This file tells package etcd which addresses the user has chosen, because only these allow a password over http.

// Choosing returns the same target, for a user who has also typed these endpoints.
func (c *Cluster) Choosing(endpoints []string) *Cluster {
	own := *c
	own.alsoChosen = slices.Concat(c.alsoChosen, endpoints)
	return &own
}

// memberURLs returns the client URLs of the configured members.
func memberURLs(cl *config.Cluster) (urls []string) {
	for _, m := range cl.Members {
		urls = append(urls, string(m.ClientURL))
	}
	return urls
}

// protectPassword sets where the password of o may go. The user has chosen no address in a configuration that repair
// has written, so its members are reached through their SSH logins.
func (c *Cluster) protectPassword(o *etcd.Options) {
	written := slices.Concat(setting.Texts(c.Settings.Endpoints), memberURLs(c.Settings))
	o.Chosen = append([]string{}, c.alsoChosen...) // nil would stand for any later endpoints
	if o.Username == "" || !config.IsWrittenForRepair(c.Config.File) {
		o.Chosen = append(o.Chosen, written...)
		return
	}

	if len(c.Settings.Members) > 0 { // an endpoint that is no member's client URL is then on this machine
		o.Tunneled = written
	}
	dial, tunnel := o.Dial, c.Tunnel()
	o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		m, isPlain := c.Settings.PlainRemoteMember(addr)
		if !isPlain {
			return dial(ctx, addr)
		}
		conn, err := m.DialOverSSH(ctx, tunnel, addr)
		if errors.Is(err, ssh.ErrNoForwarding) {
			err = fmt.Errorf("%w; to send etcd's password unencrypted instead, remove the last line of %s", err,
				c.Config.File)
		}
		return conn, err
	}
}
