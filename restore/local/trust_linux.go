package local

import (
	"context"
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// readUnchecked reads a process for readProcess. It reads the user before and after the rest, because a process can
// start another program meanwhile, and its number can be used again.
func readUnchecked(pid int) (p process, ok bool) {
	started := startTime(pid)
	before, ok := readAccount(pid)
	if !ok {
		return p, false
	}
	env, _ := readProc(pid, "environ")
	p = process{account: before, pid: pid, argv: cmdline(pid), env: splitProc(env)}
	p.cwd, _ = os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	p.program, _ = os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	p.program = strings.TrimSuffix(p.program, " (deleted)") // it was upgraded
	if hasOtherNamespace(pid, "mnt") {
		p.root = fmt.Sprintf("/proc/%d/root", pid)
	}
	after, ok := readAccount(pid)
	return p, ok && len(p.argv) > 0 && after.owner == before.owner && startTime(pid) == started
}

// readAccount returns the real user of a process; ok is false for a setuid program. The owner of /proc/PID is of no
// use, because a process can make its files there root's by prctl(PR_SET_DUMPABLE).
func readAccount(pid int) (a account, ok bool) {
	status, _ := readProc(pid, "status")
	ids := map[string][]int{}
	for line := range strings.Lines(string(status)) {
		if name, values, _ := strings.Cut(line, ":"); name == "Uid" || name == "Gid" || name == "Groups" {
			for field := range strings.FieldsSeq(values) {
				id, err := strconv.Atoi(field)
				if err != nil {
					return a, false
				}
				ids[name] = append(ids[name], id)
			}
		}
	}
	uids := slices.Compact(ids["Uid"]) // real, effective, saved, and for the file system
	auxv, _ := readProc(pid, "auxv")
	if len(uids) != 1 || len(ids["Gid"]) == 0 || wasSetuid(auxv) {
		return a, false
	}
	return account{owner: owner{uids[0], ids["Gid"][0]}, groups: ids["Groups"]}, true
}

// wasSetuid reports whether the real and the effective user differed when a program was started, by its auxiliary
// vector (getauxval(3)). A program such as sudo makes root its real user, and still has the arguments of its caller.
func wasSetuid(auxv []byte) bool {
	const atUID, atEUID = 11, 12
	for _, size := range []int{4, 8} { // of a word of that program
		word := func(i int) uint64 {
			if size == 4 {
				return uint64(binary.NativeEndian.Uint32(auxv[i*size:]))
			}
			return binary.NativeEndian.Uint64(auxv[i*size:])
		}
		for i := 0; (i+4)*size <= len(auxv); i += 2 {
			if word(i) == atUID && word(i+2) == atEUID {
				return word(i+1) != word(i+3)
			}
		}
	}
	return false
}

// hasOtherNamespace reports whether a process is known to be in another namespace of a kind than this process.
func hasOtherNamespace(pid int, kind string) bool {
	ours, err := os.Readlink("/proc/self/ns/" + kind)
	theirs, terr := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", pid, kind))
	return err == nil && terr == nil && ours != theirs
}

// isInContainerOfRoot reports whether the process is in a container that root has made. Other users need a user
// namespace to make one.
func (p process) isInContainerOfRoot() bool {
	return p.root != "" && hasOtherNamespace(p.pid, "pid") && !hasOtherNamespace(p.pid, "user")
}

// unit returns the system unit of the process, or "".
func (p process) unit() string {
	groups, _ := readProc(p.pid, "cgroup")
	return unitOf(string(groups))
}

// serves reports whether a URL has an address of this machine, and the process has all sockets that listen there.
func (p process) serves(ctx context.Context, url string) bool {
	addrs, port, err := hostPort(ctx, url)
	if err != nil || len(addrs) == 0 {
		return false
	}
	all, _ := listeners() // without them nothing is proven
	all = slices.DeleteFunc(all, func(l listener) bool { return l.port != port || !listensOn(l.ip, addrs) })
	if len(all) == 0 {
		return false
	}
	openFiles(p.pid, func(_, target string) bool {
		all = slices.DeleteFunc(all, func(l listener) bool { return l.socket == target })
		return len(all) == 0
	})
	return len(all) == 0
}

// openAsUser lets the kernel decide whether the account may open a file. It returns errOtherUser if this process may
// not change its user.
func (a account) openAsUser(path string) (*os.File, error) {
	dir, name := unix.AT_FDCWD, path
	if inside, ok := strings.CutPrefix(path, a.root+"/"); ok && a.root != "" {
		root, err := unix.Open(a.root, unix.O_PATH|unix.O_CLOEXEC, 0)
		if err != nil {
			return nil, &fs.PathError{Op: "open", Path: path, Err: err}
		}
		defer unix.Close(root)
		dir, name = root, "./"+inside
	}
	var fd int
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		leave, err := a.enter()
		if err == nil {
			fd, err = retryInterrupted(func() (int, error) {
				return unix.Openat(dir, name, openFlags|unix.O_CLOEXEC, 0)
			})
		}
		if leave() { // else the thread ends with this goroutine
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	if err := <-done; err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// enter gives the calling thread the account's access to files, and no capabilities. leave must be called also after an
// error, and reports whether the thread has its own rights again.
func (a account) enter() (leave func() bool, err error) {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var own [2]unix.CapUserData
	groups, err := unix.Getgroups()
	if err != nil || unix.Capget(&header, &own[0]) != nil || unix.Setgroups(a.groups) != nil {
		return func() bool { return true }, errOtherUser
	}
	self := owner{os.Geteuid(), os.Getegid()}
	leave = func() bool {
		return unix.Capset(&header, &own[0]) == nil && setFileUser(self) && unix.Setgroups(groups) == nil &&
			unix.Capset(&header, &own[0]) == nil // a change to root adds capabilities
	}
	none := own
	none[0].Effective, none[1].Effective = 0, 0
	if !setFileUser(a.owner) || unix.Capset(&header, &none[0]) != nil {
		return leave, errOtherUser
	}
	return leave, nil
}

// setFileUser sets the user and the group by which the calling thread accesses files, and reports whether that worked.
func setFileUser(o owner) bool {
	// These calls report no errors. They return the previous value, so they are made twice.
	_, _ = unix.Setfsgid(o.gid), unix.Setfsuid(o.uid)
	gid, _ := unix.SetfsgidRetGid(o.gid)
	uid, _ := unix.SetfsuidRetUid(o.uid)
	return owner{uid, gid} == o
}
