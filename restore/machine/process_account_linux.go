package machine

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// openAsUser lets the kernel decide whether the account may open a file. It returns ErrOtherUser if this process may
// not change its user.
func (a Account) openAsUser(path string) (*os.File, error) {
	dir, name := unix.AT_FDCWD, path
	if inside, ok := strings.CutPrefix(path, a.Root+"/"); ok && a.Root != "" {
		root, err := unix.Open(a.Root, unix.O_PATH|unix.O_CLOEXEC, 0)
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
			for err = unix.EINTR; errors.Is(err, unix.EINTR); {
				fd, err = unix.Openat(dir, name, openFlags|unix.O_CLOEXEC, 0)
			}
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
func (a Account) enter() (leave func() bool, err error) {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var own [2]unix.CapUserData
	groups, err := unix.Getgroups()
	if err != nil || unix.Capget(&header, &own[0]) != nil || unix.Setgroups(a.groups) != nil {
		return func() bool { return true }, ErrOtherUser
	}
	self := Owner{os.Geteuid(), os.Getegid()}
	leave = func() bool {
		return unix.Capset(&header, &own[0]) == nil && setFileUser(self) && unix.Setgroups(groups) == nil &&
			unix.Capset(&header, &own[0]) == nil // a change to root adds capabilities
	}
	none := own
	none[0].Effective, none[1].Effective = 0, 0
	if !setFileUser(a.Owner) || unix.Capset(&header, &none[0]) != nil {
		return leave, ErrOtherUser
	}
	return leave, nil
}

// setFileUser sets the user and the group by which the calling thread accesses files, and reports whether that worked.
func setFileUser(o Owner) bool {
	// These calls report no errors. They return the previous value, so they are made twice.
	_, _ = unix.Setfsgid(o.GID), unix.Setfsuid(o.UID)
	gid, _ := unix.SetfsgidRetGid(o.GID)
	uid, _ := unix.SetfsuidRetUid(o.UID)
	return Owner{uid, gid} == o
}
