package machine

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore/hostapi"
)

// FindServersOn returns the other processes that run etcd on db or on the files in dirs, and those for which
// usesOtherwise returns a description. db can be nil. A process that has such a file open runs etcd if it is etcd's
// server, or writes a raft log, as a program with an embedded etcd does.
func FindServersOn(dirs []string, db os.FileInfo, usesOtherwise func(pid int) string) ([]hostapi.Process, error) {
	anyFile := fileSearch{dirs: dirs, db: db}
	writtenLog := fileSearch{dirs: dirs, writtenSuffix: ".wal"}
	return scanOthers(func(pid int) string {
		how := anyFile.describe(pid)
		if how != "" && (isServer(pid) || writtenLog.describe(pid) != "") {
			return how
		}
		return usesOtherwise(pid)
	})
}

func isServer(pid int) bool {
	p, ok := readUnchecked(pid)
	return ok && IsServerProcess(p)
}

// FindOpeners returns the other processes that have a file in dir open.
func FindOpeners(dir string) ([]hostapi.Process, error) {
	return scanOthers(fileSearch{dirs: []string{dir}}.describe)
}

// FindDatabaseWriters returns the other processes that have a database in dir open for writing.
func FindDatabaseWriters(dir string) ([]hostapi.Process, error) {
	return scanOthers(fileSearch{dirs: []string{dir}, writtenSuffix: "/snap/db"}.describe)
}

// FindPrograms returns processes by their command lines, which are not empty.
func FindPrograms(how func(argv []string) string) ([]hostapi.Process, error) {
	return scan(func(pid int) string {
		if argv := cmdline(pid); len(argv) > 0 {
			return how(argv)
		}
		return ""
	})
}

func scan(how func(pid int) string) ([]hostapi.Process, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	var found []hostapi.Process
	for _, p := range all {
		if why := how(p.PID); why != "" && IsAlive(p.PID) {
			found = append(found, hostapi.Process{PID: p.PID, Command: commandOf(p.PID), How: why})
		}
	}
	return found, nil
}

// scanOthers is scan without this process.
func scanOthers(how func(pid int) string) ([]hostapi.Process, error) {
	return scan(func(pid int) string {
		if pid == os.Getpid() {
			return ""
		}
		return how(pid)
	})
}

// A fileSearch selects open files of a process.
type fileSearch struct {
	dirs []string    // files below these match
	db   os.FileInfo // matches too, also in another mount namespace; can be nil
	// writtenSuffix, if set, selects only files with this ending that are open for writing.
	writtenSuffix string
}

// describe returns which of the files a process has open, or "". It ignores the files of this process, which its child
// has between fork and exec. Until they are closed, the child has the command line of this process, or none.
func (s fileSearch) describe(pid int) string {
	how := s.describeAny(pid)
	if how == "" || parentOf(pid) != os.Getpid() {
		return how
	}
	if argv := cmdline(pid); len(argv) == 0 || slices.Equal(argv, os.Args) {
		return ""
	}
	return s.describeAny(pid)
}

func (s fileSearch) describeAny(pid int) (how string) {
	OpenFiles(pid, func(fd, target string) bool {
		if !strings.HasPrefix(target, "/") {
			return false
		}
		target, deleted := strings.CutSuffix(target, " (deleted)")
		if s.writtenSuffix != "" && (!strings.HasSuffix(target, s.writtenSuffix) || !isOpenForWriting(pid, fd)) {
			return false
		}

		found := slices.ContainsFunc(s.dirs, func(d string) bool { return disk.IsInside(target, d) }) &&
			(deleted || !isNamesake(pid, fd, target))
		if !found && s.db != nil && filepath.Base(target) == "db" {
			info, err := os.Stat(fmt.Sprintf("/proc/%d/fd/%s", pid, fd))
			found = err == nil && os.SameFile(info, s.db)
		}
		if found {
			how = "has " + target + " open"
		}
		return found
	})
	return how
}

// isOpenForWriting reports the access mode of a descriptor, which Linux shows as the mode of its link.
func isOpenForWriting(pid int, fd string) bool {
	link, err := os.Lstat(fmt.Sprintf("/proc/%d/fd/%s", pid, fd))
	return err == nil && link.Mode()&0o200 != 0
}

// isNamesake reports whether an open file of a process in another mount namespace only has the path of a file here.
func isNamesake(pid int, fd, path string) bool {
	if !HasOtherNamespace(pid, "mnt") {
		return false
	}
	open, err := os.Stat(fmt.Sprintf("/proc/%d/fd/%s", pid, fd))
	if err != nil {
		return false
	}

	here, err := os.Stat(path)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !os.SameFile(open, here)
}

// CommandMentions reports whether the command line of a process contains inArgs, or its environment contains inEnv. It
// is a quick filter before [ReadProcess], and proves nothing.
func CommandMentions(pid int, inArgs, inEnv string) bool {
	args := readProc(pid, "cmdline")
	if len(args) == 0 {
		return false
	}

	env := readProc(pid, "environ") // only root reads that of another user
	return bytes.Contains(args, []byte(inArgs)) || bytes.Contains(env, []byte(inEnv))
}
