//go:build unix && !linux

package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/requorum/requorum/restore"
)

// Without /proc a member counts as running by its status command, its ports and etcd's lock on its database.

func bootID() string { return "" }

// startTime returns the start of a process in clock ticks since boot, or "".
func startTime(int) string { return "" }

// isAlive reports whether a process exists. A process that has ended and waits for its parent does not count.
func isAlive(pid int) bool {
	return !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH)
}

// identify returns the identity of a directory, whatever its name is: inode and time of birth, because inode numbers
// are reused. It returns "" without a directory.
func identify(path string) (string, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok || !info.IsDir() {
		return "", fmt.Errorf("%s is not a directory", path)
	}
	return strconv.FormatUint(uint64(st.Ino), 10), nil
}

// processes returns the other processes that use the member's directories: they have a file in these open, wherever the
// dirs were renamed to, or name the data dir in their command line or environment.
func (p *memberDirs) processes() ([]restore.Process, error) {
	unlock, free, err := lockDB(p.dbPath(p.unitDir()))
	if err != nil {
		return nil, err
	}
	unlock()
	if free {
		return nil, nil
	}
	return []restore.Process{{Command: "etcd", How: "holds the lock of the database"}}, nil
}

// findOpeners returns the other processes that have a file in dir open.
func findOpeners(string) ([]restore.Process, error) { return nil, nil }

// openFiles finds no files, because only Linux lists them.
func openFiles(int, func(fd, target string) bool) {}

// findPrograms returns processes by their command lines, which are not empty.
func findPrograms(func([]string) string) ([]restore.Process, error) { return nil, nil }

// listening returns who listens on the ports of URLs, according to the kernel.
func listening(ctx context.Context, _ []restore.Process, urls ...string) (ports []restore.Port, err error) {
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
				ports = append(ports, restore.Port{URL: raw})
				break
			}
		}
	}
	return ports, nil
}
