package patroni

import (
	"context"
	"os/exec"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// startMonitored starts a command line. Until it ends, `requorum check` runs in a loop, as monitoring does.
func (l *lab) startMonitored(args ...string) *command.Command {
	l.t.Helper()
	begun := command.Start(l.t, command.Options{Dir: l.dir}, args...)
	program := l.program
	ctx, cancel := context.WithCancel(l.t.Context())

	var monitor sync.WaitGroup
	monitor.Go(func() {
		<-begun.Ended()
		cancel()
	})
	monitor.Go(func() {
		for ctx.Err() == nil {
			check := exec.CommandContext(ctx, program, "check")
			check.Dir = l.dir
			_ = check.Run() // it reports the outage
			select {
			case <-ctx.Done():
			case <-time.After(pollPause):
			}
		}
	})
	l.t.Cleanup(monitor.Wait)
	return begun
}
