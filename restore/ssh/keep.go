package ssh

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/hosts/hostrpc"
	"github.com/requorum/requorum/restore"
)

// staleAfter is the age from which a partly copied program is one that no coordinator is still copying.
const staleAfter = time.Hour

// Keep protects the program that a coordinator copied to this host from removal while the coordinator sends heartbeats.
// Then it removes the program, unless another coordinator uses it, and returns. It runs on the host. When it starts, it
// also removes unused programs of coordinators that were killed. The next Keep removes what this one could not.
func Keep(ctx context.Context, in io.Reader, out io.Writer, version string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	f, err := os.Open(self)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH); err != nil {
		return fmt.Errorf("hold %s: %w", self, err)
	}
	if now, err := os.Stat(self); err != nil {
		return hostrpc.ErrReplaced
	} else if held, err := f.Stat(); err != nil || !os.SameFile(now, held) {
		return hostrpc.ErrReplaced
	}
	removeUnused(filepath.Dir(self), self)
	if err := hostrpc.Attend(ctx, in, out, version); err != nil {
		return err
	}
	if filepath.Base(filepath.Dir(self)) != fmt.Sprintf("requorum-%d", os.Getuid()) {
		return nil // no coordinator copied it here
	}
	if unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
		_ = os.Remove(self)
		_ = os.Remove(filepath.Dir(self)) // this fails if there are other files in it
	}
	return nil
}

// Serve runs an agent, which is the other end of [Host]: it reads a coordinator's requests from in, executes them on
// host, and writes the results to out. It returns when in ends or no heartbeat arrives.
func Serve(ctx context.Context, in io.Reader, out io.Writer, host restore.Host, version string) error {
	return hostrpc.Serve(ctx, in, out, host, version)
}

// ExitCode returns the exit code of an agent's process for the error of [Keep] or [Serve].
func ExitCode(err error) int { return hostrpc.ExitCode(err) }

// removeUnused removes the programs in dir that no Keep has locked, except self.
func removeUnused(dir, self string) {
	files, err := filepath.Glob(filepath.Join(dir, "requorum-*"))
	if err != nil || filepath.Base(dir) != fmt.Sprintf("requorum-%d", os.Getuid()) {
		return
	}
	for _, path := range files {
		if path == self {
			continue
		}
		if strings.Contains(filepath.Base(path), ".part.") {
			if info, err := os.Stat(path); err == nil && time.Since(info.ModTime()) > staleAfter {
				_ = os.Remove(path)
			}
			continue
		}
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		if unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
			_ = os.Remove(path)
		}
		_ = f.Close() // nothing was written
	}
}
