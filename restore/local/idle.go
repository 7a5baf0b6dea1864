package local

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

const (
	// idleTime is how long ago the last write to a database must be before it is read under a running etcd: timestamps
	// are only accurate to some milliseconds.
	idleTime = 500 * time.Millisecond
	// idleTimeout is how long to wait for that.
	idleTimeout = 15 * time.Second
)

// copyIdle copies the database of an etcd that runs without a quorum. Such an etcd does not write, so the file is
// complete. A write is an error.
func (d *memberDirs) copyIdle(ctx context.Context, f *os.File, w io.Writer) error {
	before, err := f.Stat()
	for begun := time.Now(); err == nil && time.Since(before.ModTime()) < idleTime; before, err = f.Stat() {
		if time.Since(begun) > idleTimeout {
			return d.awaitIdle(f)
		}
		if err := timeout.Sleep(ctx, idleTime/5); err != nil {
			return err
		}
	}
	if err == nil {
		_, err = io.Copy(w, disk.NewContextReader(ctx, f))
	}
	if err != nil {
		return fmt.Errorf("%s: read %s: %w", d.member.Name, f.Name(), err)
	}
	after, err := f.Stat()
	if err != nil {
		return fmt.Errorf("%s: %w", d.member.Name, err)
	}
	if !after.ModTime().Equal(before.ModTime()) || after.Size() != before.Size() {
		return d.awaitIdle(f)
	}
	return nil
}

func (d *memberDirs) awaitIdle(f *os.File) error {
	return d.hostError(hostapi.HostChanged, "see whether the cluster serves again; else stop this etcd, and run the "+
		"same command again",
		"a running etcd writes to %s while it is read", f.Name())
}
