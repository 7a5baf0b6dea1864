package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/requorum/requorum/restore/hostapi"
)

// heldLock matches a lock of flock(2) in /proc/PID/fdinfo.
var heldLock = regexp.MustCompile(`(?m)^lock:\s+\d+: FLOCK\s+ADVISORY\s+(READ|WRITE) `)

// FindLockHolders returns the other processes that hold the lock of etcd's database, and whether they exclude readers,
// too. It returns no process if etcd holds the lock: a process in own, or a server that has just started.
func FindLockHolders(db string, own []hostapi.Process) (holders []hostapi.Process, isExclusive bool, err error) {
	info, err := os.Stat(db)
	if err != nil {
		return nil, false, nil // no one can lock it, or this user cannot see who does
	}
	lockOf := func(pid int) (mode string) {
		OpenFiles(pid, func(fd, target string) bool {
			if filepath.Base(target) != info.Name() {
				return false
			}
			open, err := os.Stat(fmt.Sprintf("/proc/%d/fd/%s", pid, fd))
			if lock := heldLock.FindSubmatch(readProc(pid, "fdinfo/"+fd)); err == nil && lock != nil && os.SameFile(open, info) {
				mode = string(lock[1])
			}
			return mode != ""
		})
		return mode
	}
	if slices.ContainsFunc(own, func(p hostapi.Process) bool { return lockOf(p.PID) != "" }) {
		return nil, false, nil
	}

	holders, err = scanOthers(func(pid int) string {
		mode := lockOf(pid)
		if mode == "" || isServer(pid) {
			return ""
		}
		isExclusive = isExclusive || mode == "WRITE"
		return "has locked " + db
	})
	return holders, isExclusive, err
}
