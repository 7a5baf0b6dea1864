package command

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"
)

// loopPause is the time between two runs of [Loop].
const loopPause = time.Second

// Loop runs a monitoring plugin again and again, as a monitor does. stop waits for the last run. The test fails if a
// run ends without a plugin's exit code, 0 to 3.
func Loop(t testing.TB, o Options, args ...string) (stop func()) {
	all := slices.Concat(o.Through, args)
	stopped := make(chan struct{})
	var loop sync.WaitGroup
	loop.Go(func() {
		for {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), timeout)
			cmd := exec.CommandContext(ctx, all[0], all[1:]...)
			cmd.Dir, cmd.Env, cmd.WaitDelay = o.Dir, append(os.Environ(), o.Env...), 10*time.Second
			output, err := cmd.CombinedOutput()
			cancel()
			if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || uint(exit.ExitCode()) > 3) {
				t.Errorf("%q in a loop: %v\n%s", args, err, output)
				return
			}

			select {
			case <-stopped:
				return
			case <-time.After(loopPause):
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(stopped)
		loop.Wait()
	})
	t.Cleanup(stop)
	return stop
}
