package cluster

import (
	"context"
	"strings"
	"sync"

	"github.com/requorum/requorum/internal/timeout"
)

// WaitOnce returns a context in which a silent store or agent is waited for only once. The caller must call end.
func WaitOnce(ctx context.Context) (_ context.Context, end func()) {
	if timeout.MemoryIn(ctx) != nil { // that of a repair
		return ctx, func() {}
	}
	memory := new(timeout.Memory)
	return timeout.WithMemory(ctx, memory), memory.Close
}

// AskAhead begins to wait for all machines, agents and stores at the same time, in a context of [WaitOnce].
// Close ends that. Errors are reported by the steps that need the answers.
func (c *Cluster) AskAhead(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	var asking sync.WaitGroup
	c.Session.stopAsking = func() {
		stop()
		asking.Wait()
	}
	if machines, err := c.machines(); err == nil {
		asking.Go(func() { machines.AskAhead(ctx) })
	}
	if repo, err := c.Repository(ctx); err == nil {
		asking.Go(func() { _, _ = repo.Holds(ctx) }) // the shortest listing
	}
}

// SayAsking prints what the command waits for first.
func (c *Cluster) SayAsking() {
	asked := []string{"etcd"}
	if c.Restorable() {
		asked = append(asked, "its hosts")
	}
	if len(c.Settings.Scopes()) > 0 {
		asked = append(asked, "Patroni")
	}

	stores := "the backup store"
	if len(c.Settings.Stores) > 1 {
		stores = "the stores " + strings.Join(c.Settings.Stores, ", ")
	}
	c.Reporter().Say("Asking %s and %s ...", strings.Join(asked, ", "), stores)
}
