package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// exclusiveTimeout is how long a request waits for an earlier one to end. A request that has lost its connection
// notices this within half a minute.
const exclusiveTimeout = time.Minute

// exclusively runs f while no other request changes the member. An earlier request may still run although its caller
// has lost the connection or was killed. A process that dies leaves nothing behind.
func (d *memberDirs) exclusively(ctx context.Context, f func() error) error {
	file, err := os.OpenFile(filepath.Join(d.state, "working"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("%s: %w", d.member.Name, err)
	}
	defer file.Close()
	deadline := time.NewTimer(exclusiveTimeout)
	defer deadline.Stop()
	for {
		err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return f()
		}
		if !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("%s: lock %s: %w", d.member.Name, file.Name(), err)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: wait for an earlier request: %w", d.member.Name, context.Cause(ctx))
		case <-deadline.C:
			return fmt.Errorf("%s: an earlier request still works here after %s: see what keeps the requorum "+
				"processes on that host (a disk that hangs?), and run the same command again", d.member.Name,
				exclusiveTimeout)
		case <-time.After(50 * time.Millisecond):
		}
	}
}
