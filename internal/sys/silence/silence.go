// Package silence remembers which machines do not answer, so that a command waits for each only once.
package silence

import (
	"context"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/sys/clock"
)

const (
	// forgetAfter is how long an address is tried after the last question about it.
	forgetAfter = time.Minute
	// retryPause is the time between two attempts.
	retryPause = 250 * time.Millisecond
)

// A Memory has the addresses that are silent now. It keeps trying them, so an entry ends as soon as its address
// answers. The zero value is empty. It is safe for concurrent use.
type Memory struct {
	mu       sync.Mutex
	entries  map[string]*entry
	isClosed bool
	watchers sync.WaitGroup
}

type entry struct {
	err   error
	asked time.Time
	stop  context.CancelFunc
}

// Err returns the error with which an address was added, or nil if the address is not known to be silent.
func (m *Memory) Err(address string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[address]
	if e == nil {
		return nil
	}
	e.asked = time.Now()
	return e.err
}

// Add remembers that an address has not answered. isSilent must try the address again, for a limited time.
func (m *Memory) Add(address string, err error, isSilent func(context.Context) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isClosed || m.entries[address] != nil {
		return
	}
	if m.entries == nil {
		m.entries = map[string]*entry{}
	}
	ctx, stop := context.WithCancel(context.Background())
	e := &entry{err: err, asked: time.Now(), stop: stop}
	m.entries[address] = e
	m.watchers.Go(func() {
		defer m.remove(address)
		defer stop()
		for m.isWanted(e) && isSilent(ctx) {
			if clock.Sleep(ctx, retryPause) != nil {
				return
			}
		}
	})
}

func (m *Memory) isWanted(e *entry) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(e.asked) < forgetAfter
}

func (m *Memory) remove(address string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.entries, address)
}

// Close ends all attempts. The memory then stays empty.
func (m *Memory) Close() {
	m.mu.Lock()
	m.isClosed = true
	for _, e := range m.entries {
		e.stop()
	}
	m.mu.Unlock()
	m.watchers.Wait()
}
