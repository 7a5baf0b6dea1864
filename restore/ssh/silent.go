package ssh

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/requorum/requorum/internal/hosts/hostrpc"
	"github.com/requorum/requorum/internal/sys/silence"
)

// login connects to the machine. If the machine was waited for in vain and is still silent, login fails at once.
func (h *Host) login(ctx context.Context) (*chain, error) {
	if err := h.hosts.silent.Err(h.url); err != nil {
		return nil, err
	}
	begun := time.Now()
	c, err := connect(ctx, h.settings)
	if hostrpc.IsLost(err) && isUnanswered(err) && ctx.Err() == nil && time.Since(begun) >= silence.Long {
		h.hosts.silent.Add(h.url, err, func(ctx context.Context) bool {
			c, err := connect(ctx, h.settings)
			if err == nil {
				c.close()
			}
			return hostrpc.IsLost(err) && isUnanswered(err)
		})
	}
	return c, err
}

// raceUnlessSilent is like [Host.login], for the routes to an address.
func (t *Tunnel) raceUnlessSilent(ctx context.Context, addr string, routes []route) (net.Conn, error) {
	for _, r := range routes { // another route may lead there
		addr += " " + r.url
	}
	if err := t.silent.Err(addr); err != nil {
		return nil, err
	}
	begun := time.Now()
	conn, err := t.race(ctx, routes)
	waited := time.Since(begun)
	if isUnanswered(err) && !errors.Is(ctx.Err(), context.Canceled) && waited >= silence.Long {
		t.silent.Add(addr, err, func(ctx context.Context) bool {
			ctx, cancel := context.WithTimeout(ctx, max(waited, dialTimeout))
			defer cancel()
			conn, err := t.race(ctx, routes)
			if err == nil {
				_ = conn.Close() // nothing was sent
			}
			return isUnanswered(err)
		})
	}
	return conn, err
}

// isUnanswered reports whether an attempt to connect has failed without a sign of the machine.
func isUnanswered(err error) bool { return err != nil && !errors.Is(err, syscall.ECONNREFUSED) }
