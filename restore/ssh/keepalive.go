package ssh

import (
	"net"
	"sync/atomic"
	"time"

	gossh "golang.org/x/crypto/ssh"
)

// A watchedConn notes that its other end has sent something.
type watchedConn struct {
	net.Conn
	hasReceived atomic.Bool
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.hasReceived.Store(true)
	}
	return n, err
}

// keepAlive closes a connection whose other end is silent. Any data counts as a sign of life, because on a slow link a
// request or its answer waits behind a transfer. keepAlive returns when the connection has ended.
func keepAlive(client gossh.Conn, conn *watchedConn) {
	ended := make(chan struct{})
	go func() {
		_ = client.Wait() // the users of the connection get the reason
		close(ended)
	}()
	for {
		select {
		case <-ended:
			return
		case <-time.After(keepAliveInterval):
		}
		conn.hasReceived.Store(false)
		answered := make(chan struct{})
		go func() {
			_, _, _ = client.SendRequest("keepalive@openssh.com", true, nil) // a refusal is an answer, too
			close(answered)
		}()
		if !conn.awaitAnswer(answered) {
			_ = client.Close() // the other end cannot confirm this
			return
		}
	}
}

// awaitAnswer waits until answered is closed. It returns false if nothing at all has arrived for keepAliveTimeout.
func (c *watchedConn) awaitAnswer(answered <-chan struct{}) bool {
	for {
		select {
		case <-answered:
			return true
		case <-time.After(keepAliveTimeout):
			if !c.hasReceived.Swap(false) {
				return false
			}
		}
	}
}
