package ssh

import (
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// All attempts to reach a dead machine share one login on its jump host, until that login breaks.
func TestDeadMachineBehindJumpHost(t *testing.T) {
	need.Programs(t, "ssh")
	c := newClient(t)
	gate := startServer(t, c.key.PublicKey())
	c.writeKnownHosts(gate)
	c.file("config", "Host silent.invalid\n  ProxyJump "+gate.addr+"\n")
	hosts, h := c.newHost("silent.invalid", nil)
	h.settings.timeout = 100 * time.Millisecond
	count := func() (logins, attempts int) {
		gate.mu.Lock()
		defer gate.mu.Unlock()
		return len(gate.conns), gate.unanswered
	}

	_, err := h.login(t.Context())
	if err == nil {
		t.Fatal("the dead machine is reached")
	}
	hosts.silent.Add(h.url, err, h.isStillSilent) // as after a longer wait
	waitFor(t, "further attempts", func() bool { _, attempts := count(); return attempts >= 3 })
	if logins, attempts := count(); logins != 1 {
		t.Fatalf("%d logins for %d attempts", logins, attempts)
	}

	gate.mu.Lock()
	gate.conns[0].Close()
	gate.mu.Unlock()
	waitFor(t, "a new login", func() bool { logins, _ := count(); return logins == 2 })
}
