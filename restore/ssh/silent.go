package ssh

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/requorum/requorum/internal/hosts/hostrpc"
)

// login connects to the machine. If the machine was waited for in vain and is still silent, login fails at once.
func (h *Host) login(ctx context.Context) (*chain, error) {
	if err := h.hosts.silent.Err(h.url); err != nil {
		return nil, err
	}
	begun := time.Now()
	c, err := connect(ctx, h.settings)
	if hostrpc.IsLost(err) && ctx.Err() == nil && isSilence(err, time.Since(begun)) {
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
	if !errors.Is(ctx.Err(), context.Canceled) && isSilence(err, waited) {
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

// longWait is the time from which a failed connection is worth remembering. Some callers only try for 2 s.
const longWait = 2500 * time.Millisecond

// isSilence reports whether the next attempt would be a wait in vain. Linux needs up to 3 s each time to find that a
// machine in its own network is off.
func isSilence(err error, waited time.Duration) bool {
	return errors.Is(err, syscall.EHOSTUNREACH) || isUnanswered(err) && waited >= longWait
}

// isUnanswered reports whether an attempt to connect has failed without a sign of the machine.
func isUnanswered(err error) bool { return err != nil && !errors.Is(err, syscall.ECONNREFUSED) }
