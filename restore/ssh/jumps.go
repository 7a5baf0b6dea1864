package ssh

import (
	"fmt"
	"sync"
	"time"
)

// idleJumps keeps the logins on jump hosts from which a machine was not reached. The next attempt uses them again, so
// that a dead machine causes no stream of logins. The zero value is empty. It is safe for concurrent use.
type idleJumps struct {
	mu       sync.Mutex
	chains   map[string]*idleChain // by routeTo
	isClosed bool
}

type idleChain struct {
	*chain
	expiry *time.Timer
}

// routeTo identifies the logins that lead to a machine.
func routeTo(s settings) (route string) {
	for _, jump := range s.jumps {
		route += fmt.Sprintf("%q %q %q %q ", jump.local.Name, jump.user, jump.addr, jump.proxyCommand)
	}
	return route + s.addr
}

// take returns the kept logins on the jump hosts of a machine, or nil. The caller owns them.
func (j *idleJumps) take(s settings) *chain {
	j.mu.Lock()
	defer j.mu.Unlock()
	idle := j.chains[routeTo(s)]
	delete(j.chains, routeTo(s))
	if idle == nil || !idle.expiry.Stop() {
		return nil
	}
	return idle.chain
}

// keep takes over the logins on the jump hosts of a machine. It closes them after lingerFor.
func (j *idleJumps) keep(s settings, c *chain) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.isClosed {
		c.close()
		return
	}

	if j.chains == nil {
		j.chains = map[string]*idleChain{}
	}
	if earlier := j.chains[routeTo(s)]; earlier != nil {
		earlier.close()
	}
	j.chains[routeTo(s)] = &idleChain{c, time.AfterFunc(lingerFor, c.close)}
}

// close ends all kept logins.
func (j *idleJumps) close() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.isClosed = true
	for _, idle := range j.chains {
		idle.expiry.Stop()
		idle.close()
	}
	j.chains = nil
}
