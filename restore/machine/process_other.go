//go:build unix && !linux

package machine

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
)

// Without /proc nothing is learned from other processes.

func readUnchecked(int) (Process, bool) { return Process{}, false }

func (Process) IsInContainerOfRoot() bool { return false }

func (Process) Unit() string { return "" }

func (Process) Serves(context.Context, string) bool { return false }

func (Account) openAsUser(string) (*os.File, error) { return nil, ErrOtherUser }

func HasOtherNamespace(int, string) bool { return false }

func BootID() string { return "" }

// StartTime returns the start of a process in clock ticks since boot, or "".
func StartTime(int) string { return "" }

func ProcessAge(int) time.Duration { return 0 }

func parentOf(int) int { return 0 }

func ReadSudoCall() (argv, env []string) { return nil, nil }

func IsSuspended(int) bool { return false }

// IsAlive reports whether a process exists. A process that has ended and waits for its parent does not count.
func IsAlive(pid int) bool {
	return !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH)
}

// FindOpeners returns the other processes that have a file in dir open.
func FindOpeners(string) ([]hostapi.Process, error) { return nil, nil }

// FindDatabaseWriters returns the other processes that have a database in dir open for writing.
func FindDatabaseWriters(string) ([]hostapi.Process, error) { return nil, nil }

// FindLockHolders finds no processes, because only Linux shows them.
func FindLockHolders(string, []hostapi.Process) (holders []hostapi.Process, isExclusive bool, err error) {
	return nil, false, nil
}

// OpenFiles finds no files, because only Linux lists them.
func OpenFiles(int, func(fd, target string) bool) {}

// FindPrograms returns processes by their command lines, which are not empty.
func FindPrograms(func([]string) string) ([]hostapi.Process, error) { return nil, nil }

// Listening returns who listens on the ports of URLs, according to the kernel.
func Listening(ctx context.Context, _ []hostapi.Process, urls ...string) (ports []hostapi.Port, err error) {
	for _, raw := range urls {
		addrs, port, err := hostPort(ctx, raw)
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", net.JoinHostPort(a.String(),
				strconv.Itoa(port)))
			if err == nil {
				conn.Close()
				ports = append(ports, hostapi.Port{URL: raw})
				break
			}
		}
	}
	return ports, nil
}
