package bench

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A waveGate counts round trips in a row, whatever the load of the machine. It holds requests until all threads of the
// test and of its descendants sleep, and then lets them pass as one wave. A thread that waits for a processor does not
// sleep, so a slow client sends the same waves as a fast one.
type waveGate struct {
	mu     sync.Mutex
	waves  waves
	opened chan struct{} // of the last wave; nil once it is closed
}

// waves are the requests of a command, by round trip.
type waves []requests

func (all waves) String() string {
	var text strings.Builder
	for i, wave := range all {
		fmt.Fprintf(&text, "\n%3d: %v", i+1, wave)
	}
	return text.String()
}

// countWaves returns the requests that arrive during run.
func (p *countingProxy) countWaves(run func()) waves {
	g := &waveGate{}
	p.gate.Store(g)
	defer p.gate.Store(nil)
	run()

	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.waves)
}

// pass adds a request to the present wave, and waits until that is complete.
func (g *waveGate) pass(r request) {
	g.mu.Lock()
	if opened := g.opened; opened != nil {
		g.waves[len(g.waves)-1] = append(g.waves[len(g.waves)-1], r)
		g.mu.Unlock()
		<-opened
		return
	}
	g.opened, g.waves = make(chan struct{}), append(g.waves, requests{r})
	g.mu.Unlock()

	awaitSleep()
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.opened)
	g.opened = nil
}

// awaitSleep returns when the other threads of this process and its descendants were asleep in several looks in a row.
// It gives up before a command would take the store for unreachable.
func awaitSleep() {
	const looks, longest = 3, time.Second
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own := strconv.Itoa(syscall.Gettid())
	isOurs := map[string]bool{strconv.Itoa(os.Getpid()): true, "0": false}
	for asleep, deadline := 0, time.Now().Add(longest); asleep < looks && time.Now().Before(deadline); asleep++ {
		_ = syscall.Nanosleep(&syscall.Timespec{Nsec: int64(time.Millisecond)}, nil) // time.Sleep would wake threads
		if isAnyAwake(isOurs, own) {
			asleep = -1
		}
	}
}

// isAnyAwake reports whether a thread of our processes, except one, runs or waits for a processor or a disk. It adds
// new processes to isOurs, which is by PID.
func isAnyAwake(isOurs map[string]bool, except string) bool {
	var descends func(pid string) bool
	descends = func(pid string) bool {
		if _, isKnown := isOurs[pid]; !isKnown {
			_, parent := readStat(filepath.Join("/proc", pid))
			isOurs[pid] = parent != "" && descends(parent)
		}
		return isOurs[pid]
	}

	processes, _ := os.ReadDir("/proc") // without it, the pause alone separates the waves
	for _, p := range processes {
		if _, err := strconv.Atoi(p.Name()); err != nil || !descends(p.Name()) {
			continue
		}
		tasks := filepath.Join("/proc", p.Name(), "task")
		threads, _ := os.ReadDir(tasks) // it may have ended
		for _, thread := range threads {
			if state, _ := readStat(filepath.Join(tasks, thread.Name())); thread.Name() != except &&
				(state == "R" || state == "D") {
				return true
			}
		}
	}
	return false
}

// readStat returns the state and the parent of the process or thread with a directory in /proc, or "" if it has ended.
func readStat(dir string) (state, parent string) {
	text, _ := os.ReadFile(filepath.Join(dir, "stat"))
	fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:])
	if len(fields) < 2 {
		return "", ""
	}
	return string(fields[0]), string(fields[1])
}
