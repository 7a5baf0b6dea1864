package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// BootID returns a text that changes with each boot of this machine, or "".
func BootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

func readStat(pid int) (procfs.ProcStat, error) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcStat{}, err
	}
	return proc.Stat()
}

// StartTime returns the start of a process in clock ticks since boot, or "".
func StartTime(pid int) string {
	stat, err := readStat(pid)
	if err != nil {
		return ""
	}
	return strconv.FormatUint(stat.Starttime, 10)
}

// IsAlive reports whether a process exists. A process that has ended and waits for its parent does not count.
func IsAlive(pid int) bool {
	stat, err := readStat(pid)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ESRCH)
	}
	return stat.State != "Z" && stat.State != "X"
}

// ProcessAge returns how long ago a process was started, or 0 if that is unknown.
func ProcessAge(pid int) time.Duration {
	const tick = 10 * time.Millisecond // USER_HZ
	var now unix.Timespec
	stat, err := readStat(pid)
	if err != nil || unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) != nil {
		return 0
	}
	return time.Duration(now.Nano()) - time.Duration(stat.Starttime)*tick
}

// IsSuspended reports whether a signal such as SIGSTOP keeps a process from running.
func IsSuspended(pid int) bool {
	stat, _ := readStat(pid) // a process that has ended is not suspended
	return stat.State == "T"
}

// parentOf returns the parent of a process, or 0.
func parentOf(pid int) int {
	stat, _ := readStat(pid)
	return stat.PPID
}

// OpenFiles calls f with the number and the target of each open file of a process until f returns true. It does nothing
// if the process has ended or belongs to another user. Unlike procfs, it reads all links through one open directory, so
// that they belong to one process even if its PID is reused meanwhile.
func OpenFiles(pid int, f func(fd, target string) bool) {
	dir, err := os.Open(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return
	}
	defer dir.Close()

	fds, _ := dir.Readdirnames(-1) // fails if the process has ended
	target := make([]byte, unix.PathMax)
	for _, fd := range fds {
		if n, err := unix.Readlinkat(int(dir.Fd()), fd, target); err == nil && f(fd, string(target[:n])) {
			return
		}
	}
}

// readProc returns a file of a process in /proc. It is empty if the process has ended or the file may not be read.
func readProc(pid int, name string) []byte {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
	return b
}

// cmdline returns a command line, to recognize a program by. Settings come from [ReadProcess].
func cmdline(pid int) []string { return readList(pid, "cmdline") }

// readList returns the strings in a file of a process, each of which ends with a zero byte. procfs would drop empty
// arguments at the end, and the command could then not be repeated.
func readList(pid int, name string) []string {
	b := readProc(pid, name)
	if len(b) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")
}

// commandOf returns the name of the program, without arguments, which may be secret.
func commandOf(pid int) string {
	argv := cmdline(pid)
	if len(argv) == 0 {
		return "unknown"
	}
	return filepath.Base(argv[0])
}
