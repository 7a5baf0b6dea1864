package ssh

import (
	"context"
	"io"
	"os"
	"path/filepath"

	"github.com/requorum/requorum/restore/hostapi"
)

// Keep protects the program that a coordinator copied to this host from removal while the coordinator sends heartbeats.
// Then it removes the program, unless another coordinator uses it, and returns. It runs on the host. When it starts, it
// also removes unused programs of coordinators that were killed. The next Keep removes what this one could not.
func Keep(ctx context.Context, in io.Reader, out io.Writer, version string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	defer removeUnusedBinaries(filepath.Dir(self))
	return HoldBinary(ctx, in, out, version, filepath.Dir(self))
}

// Serve runs an agent, which is the other end of [Host]: it reads a coordinator's requests from in, executes them on
// host, and writes the results to out. It returns when in ends or no heartbeat arrives.
func Serve(ctx context.Context, in io.Reader, out io.Writer, host hostapi.Host, version string) error {
	return serveAgent(ctx, in, out, host, version)
}

// ExitCode returns the exit code of an agent's process for the error of [Keep] or [Serve].
func ExitCode(err error) int { return agentExitCode(err) }
