package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/restore"
)

func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// startTime returns the start of a process in clock ticks since boot, or "".
func startTime(pid int) string {
	b, err := readProc(pid, "stat")
	if err != nil {
		return ""
	}
	// The command, in parentheses, may hold anything; field 22 is the 20th after it.
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if len(fields) < 20 {
		return ""
	}
	return fields[19]
}

// isAlive reports whether a process exists. A process that has ended and waits for its parent does not count.
func isAlive(pid int) bool {
	b, err := readProc(pid, "stat")
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ESRCH)
	}
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	return len(fields) == 0 || (fields[0] != "Z" && fields[0] != "X")
}

// isChild reports whether this process has started the one with this pid.
func isChild(pid int) bool {
	b, _ := readProc(pid, "stat") // a process that has ended is no child
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	return len(fields) > 1 && fields[1] == strconv.Itoa(os.Getpid())
}

// identify returns the identity of a directory, whatever its name is: inode and time of birth, because inode numbers
// are reused. It returns "" without a directory.
func identify(path string) (string, error) {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW,
		unix.STATX_INO|unix.STATX_BTIME|unix.STATX_TYPE, &st)
	if errors.Is(err, unix.ENOENT) {
		return "", nil
	}
	if err != nil {
		return "", &fs.PathError{Op: "statx", Path: path, Err: err}
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR {
		return "", fmt.Errorf("%s is not a directory", path)
	}
	id := fmt.Sprintf("%d", st.Ino)
	if st.Mask&unix.STATX_BTIME != 0 {
		id += fmt.Sprintf("-%d.%09d", st.Btime.Sec, st.Btime.Nsec)
	}
	return id, nil
}

// processes returns the other processes that use the member's directories: they have a file in these open, wherever the
// dirs were renamed to, or name the data dir in their command line or environment.
func (p *memberDirs) processes() ([]restore.Process, error) {
	var dirs []string
	for _, u := range p.units() {
		dirs = append(dirs, u.Live)
		if p.run != "" {
			dirs = append(dirs, u.Staged, u.Before)
		}
	}
	db, _ := os.Stat(p.dbPath(p.unitDir()))
	return scan(func(pid int) string {
		if pid == os.Getpid() {
			return ""
		}
		if how := findOwnFile(pid, dirs, db); how != "" {
			return how
		}
		return p.namesDataDir(pid)
	})
}

// findOpeners returns the other processes that have a file in dir open.
func findOpeners(dir string) ([]restore.Process, error) {
	return scan(func(pid int) string {
		if pid == os.Getpid() {
			return ""
		}
		return findOwnFile(pid, []string{dir}, nil)
	})
}

// findPrograms returns processes by their command lines, which are not empty.
func findPrograms(how func(argv []string) string) ([]restore.Process, error) {
	return scan(func(pid int) string {
		if argv := cmdline(pid); len(argv) > 0 {
			return how(argv)
		}
		return ""
	})
}

func scan(how func(pid int) string) ([]restore.Process, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var found []restore.Process
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		if why := how(pid); why != "" && isAlive(pid) {
			found = append(found, restore.Process{PID: pid, Command: commandOf(pid), How: why})
		}
	}
	return found, nil
}

// findOwnFile is findOpenFile without the files of this process, which its child has between fork and exec. Until they
// are closed, the child has the command line of this process, or none.
func findOwnFile(pid int, dirs []string, db os.FileInfo) string {
	how := findOpenFile(pid, dirs, db)
	if how == "" || !isChild(pid) {
		return how
	}
	if argv := cmdline(pid); len(argv) == 0 || slices.Equal(argv, os.Args) {
		return ""
	}
	return findOpenFile(pid, dirs, db)
}

// findOpenFile returns which file below dirs the process has open. It recognizes db in other mount namespaces too.
func findOpenFile(pid int, dirs []string, db os.FileInfo) (how string) {
	openFiles(pid, func(fd, target string) bool {
		if !strings.HasPrefix(target, "/") {
			return false
		}
		target, deleted := strings.CutSuffix(target, " (deleted)")
		found := slices.ContainsFunc(dirs, func(d string) bool { return disk.IsInside(target, d) }) &&
			(deleted || !isNamesake(pid, fd, target))
		if !found && db != nil && filepath.Base(target) == "db" {
			info, err := os.Stat(fmt.Sprintf("/proc/%d/fd/%s", pid, fd))
			found = err == nil && os.SameFile(info, db)
		}
		if found {
			how = "has " + target + " open"
		}
		return found
	})
	return how
}

// isNamesake reports whether an open file of a process in another mount namespace only has the path of a file here.
func isNamesake(pid int, fd, path string) bool {
	proc := fmt.Sprint("/proc/", pid)
	theirs, err := os.Readlink(proc + "/ns/mnt")
	if ours, _ := os.Readlink("/proc/self/ns/mnt"); err != nil || theirs == ours {
		return false
	}
	open, err := os.Stat(proc + "/fd/" + fd)
	here, hereErr := os.Stat(path)
	return err == nil && (isMissing(hereErr) || hereErr == nil && !os.SameFile(open, here))
}

// openFiles calls f with the number and the target of each open file of a process until f returns true. It does nothing
// if the process has ended or belongs to another user. A restore calls it for all processes many times, so it needs one
// system call for each file.
func openFiles(pid int, f func(fd, target string) bool) {
	dir, err := openProc(pid, "fd", unix.O_DIRECTORY)
	if err != nil {
		return
	}
	defer unix.Close(dir)
	entries, target := make([]byte, 8<<10), make([]byte, unix.PathMax)
	for {
		n, err := retryInterrupted(func() (int, error) { return unix.ReadDirent(dir, entries) })
		if err != nil || n <= 0 {
			return
		}
		_, _, fds := unix.ParseDirent(entries[:n], -1, nil)
		for _, fd := range fds {
			if n, err := unix.Readlinkat(dir, fd, target); err == nil && f(fd, string(target[:n])) {
				return
			}
		}
	}
}

// openProc opens a file or directory of a process in /proc. The os package needs twice as many system calls, and a
// restore reads these files of all processes many times.
func openProc(pid int, name string, flags int) (fd int, err error) {
	path := "/proc/" + strconv.Itoa(pid) + "/" + name
	return retryInterrupted(func() (int, error) { return unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|flags, 0) })
}

// readProc reads a file of a process in /proc.
func readProc(pid int, name string) ([]byte, error) {
	fd, err := openProc(pid, name, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	for b := make([]byte, 0, 4<<10); ; b = slices.Grow(b, 1<<10) {
		n, err := retryInterrupted(func() (int, error) { return unix.Read(fd, b[len(b):cap(b)]) })
		if err != nil {
			return nil, err
		}
		if n == 0 {
			return b, nil
		}
		b = b[:len(b)+n]
	}
}

func retryInterrupted(call func() (int, error)) (int, error) {
	for {
		if n, err := call(); !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}

// namesDataDir returns how the settings of the process name the data dir, or "".
func (p *memberDirs) namesDataDir(pid int) string {
	args, err := readProc(pid, "cmdline")
	if err != nil || len(args) == 0 {
		return ""
	}
	// Few processes need to be parsed.
	env, _ := readProc(pid, "environ")
	if !bytes.Contains(args, []byte("-data-dir")) && !bytes.Contains(env, []byte("ETCD_")) {
		return ""
	}
	proc, ok := readProcess(pid, p.isOwnedBy)
	if !ok || proc.root != "" { // there, paths mean other places
		return ""
	}
	dir, ok := proc.settings()["data-dir"]
	if !ok || !filepath.IsAbs(dir) && proc.cwd == "" {
		return ""
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(proc.cwd, dir)
	}
	if real, err := resolveLinks(dir); err != nil || real != p.data {
		return ""
	}
	return "runs with data dir " + dir
}

// cmdline returns a command line, to recognize a program by. Settings come from readProcess.
func cmdline(pid int) []string {
	b, _ := readProc(pid, "cmdline")
	return splitProc(b)
}

// splitProc splits a list of /proc, in which each string ends with a zero byte.
func splitProc(b []byte) []string {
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

// listening returns who listens on the ports of URLs, according to the kernel. It inspects the likely processes first,
// because a search through all of them takes long.
func listening(ctx context.Context, likely []restore.Process, urls ...string) ([]restore.Port, error) {
	all, err := listeners()
	if err != nil {
		return nil, err
	}
	var ports []restore.Port
	for _, raw := range urls {
		addrs, port, err := hostPort(ctx, raw)
		if err != nil {
			return nil, err
		}
		var sockets []string
		for _, l := range all {
			if l.port == port && listensOn(l.ip, addrs) {
				sockets = append(sockets, l.socket)
			}
		}
		if len(sockets) == 0 {
			continue
		}
		owns := func(pid int) string {
			how := ""
			openFiles(pid, func(_, target string) bool {
				if slices.Contains(sockets, target) {
					how = "listens"
				}
				return how != ""
			})
			return how
		}
		owners := slices.DeleteFunc(slices.Clone(likely), func(p restore.Process) bool { return owns(p.PID) == "" })
		if len(owners) == 0 {
			if owners, err = scan(owns); err != nil {
				return nil, err
			}
		}
		found := restore.Port{URL: raw}
		if len(owners) > 0 {
			found.PID, found.Owner = owners[0].PID, owners[0].Command
		} else if areClosed(sockets) { // their process has ended during the search
			continue
		}
		ports = append(ports, found)
	}
	return ports, nil
}

func areClosed(sockets []string) bool {
	all, err := listeners()
	return err == nil && !slices.ContainsFunc(all, func(l listener) bool { return slices.Contains(sockets, l.socket) })
}
