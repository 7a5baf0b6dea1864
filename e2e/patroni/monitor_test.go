package patroni

import (
	"sync"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// startMonitored starts a command line. Until it ends, `requorum check` runs in a loop, as monitoring does.
func (l *lab) startMonitored(args ...string) *command.Command {
	l.t.Helper()
	begun := command.Start(l.t, command.Options{Dir: l.dir}, args...)
	stopChecks := command.Loop(l.t, command.Options{Dir: l.dir}, l.program, "check")

	var monitor sync.WaitGroup
	monitor.Go(func() {
		<-begun.Ended()
		stopChecks()
	})
	l.t.Cleanup(monitor.Wait)
	return begun
}
