package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
)

// Every user can start a process with any name, arguments and environment. So readProcess is the only source of a
// process's settings, and what they name is read and run through the account of the process. SECURITY.md has the rule.

// An account is the rights with which files are read and programs are run. The zero value is root, whose files and
// programs are used with the rights of this process.
type account struct {
	owner
	groups []int
	root   string // the root directory of the account's container, or ""
}

// isPrivileged reports whether the account is root or the user of this process, who gain nothing by misleading it.
func (a account) isPrivileged() bool { return a.uid == 0 || a.uid == os.Geteuid() }

// A process is what another process shows of itself. Fields that this process may not read are empty.
type process struct {
	account
	pid          int
	argv, env    []string
	cwd, program string // as the process sees them
}

// readProcess returns a process if its user is root, is the user of this process, or owns the data dir. owns decides
// the last; nil means that there is no data dir. ok is also false for a setuid program and a process that has ended.
func readProcess(pid int, owns func(process) bool) (_ process, ok bool) {
	p, ok := readUnchecked(pid)
	if !ok || !p.isPrivileged() && (owns == nil || !owns(p)) {
		return process{}, false
	}
	return p, true
}

// path returns the path on this machine of a path of the process.
func (p process) path(name string) string {
	if !filepath.IsAbs(name) {
		name = filepath.Join(p.cwd, name)
	}
	return p.root + filepath.Clean(name)
}

// owns reports whether a directory exists and belongs to the account. A data dir that root shares with etcd's group
// belongs to the owner of its member directory, unless it is a directory for all users, such as /tmp.
func (a account) owns(dir string) bool {
	info, err := os.Stat(dir)
	if err != nil || !filepath.IsAbs(dir) || !info.IsDir() {
		return false
	}
	if ownerOfFile(info).uid == 0 && info.Mode()&fs.ModeSticky == 0 {
		if member, err := os.Lstat(filepath.Join(dir, "member")); err == nil {
			info = member
		}
	}
	return ownerOfFile(info).uid == a.uid
}

// findKeeper returns who decides what is at a path: the owner of the nearest directory that exists and is not root's,
// from the path upwards. It returns root if there is no such directory.
func findKeeper(path string) account {
	for ; ; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && ownerOfFile(info).uid != 0 {
			return account{owner: ownerOfFile(info)}
		}
		if path == filepath.Dir(path) {
			return account{}
		}
	}
}

// isOwnedBy reports whether the user of a process owns the member's data dir or, if that is lost, may create it.
func (p *memberDirs) isOwnedBy(proc process) bool {
	return proc.owns(p.data) || findKeeper(p.data).uid == proc.uid
}

// nobody is the user and the group without rights.
var nobody = owner{65534, 65534}

// programAccount returns the account for the program that the member's service names. If the service runs as root, it
// may still change the user before it starts etcd.
func (p *memberDirs) programAccount(o startForecast) account {
	switch {
	case o.owner != nil && o.owner.uid != 0:
		return account{owner: *o.owner}
	case o.owner == nil && p.member.ServiceProperties().MayHaveDynamicUser:
		return account{owner: nobody}
	}
	return findKeeper(p.data)
}

func ownerOfFile(info fs.FileInfo) owner {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return owner{int(st.Uid), int(st.Gid)}
	}
	return nobody
}

// errOtherUser means that this process cannot act with the rights of another user.
var errOtherUser = errors.New("it takes root to act as another user")

// open opens a file or a directory for reading, with the rights of the account. If this process cannot take on these
// rights, it opens only what belongs to the account or is readable for all users.
func (a account) open(path string) (*os.File, error) {
	if !a.isPrivileged() {
		if f, err := a.openAsUser(path); !errors.Is(err, errOtherUser) {
			return f, err
		}
	}
	f, err := os.OpenFile(path, openFlags, 0)
	if err != nil || a.isPrivileged() {
		return f, err
	}
	if info, err := f.Stat(); err != nil || ownerOfFile(info).uid != a.uid && info.Mode()&0o004 == 0 {
		f.Close()
		return nil, &fs.PathError{Op: "open", Path: path, Err: errOtherUser}
	}
	return f, nil
}

const openFlags = os.O_RDONLY | syscall.O_NONBLOCK | syscall.O_NOCTTY // a pipe would block

var errTooLarge = errors.New("larger than 1 MiB, the limit for files of settings")

// readFile reads a regular file with the rights of the account. It returns an error for a file that is larger than
// 1 MiB.
func (a account) readFile(path string) ([]byte, error) {
	f, err := a.open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(err, fmt.Errorf("%s is no regular file", path))
	}
	const limit = 1 << 20
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && len(data) > limit {
		err = fmt.Errorf("%s is %w", path, errTooLarge)
	}
	return data, err
}

// run runs a program with the rights of the account, and returns the beginning of its standard output. The program of
// another user gets neither the environment nor the terminal of this process.
func (a account) run(ctx context.Context, program string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	out := &head{}
	cmd.Stdout, cmd.WaitDelay = out, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a hangup must not end it
	if !a.isPrivileged() {
		user := &syscall.Credential{Uid: uint32(a.uid), Gid: uint32(a.gid)}
		for _, group := range a.groups {
			user.Groups = append(user.Groups, uint32(group))
		}
		cmd.SysProcAttr.Credential = user
		cmd.Dir = "/"
		cmd.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin", "ETCD_UNSUPPORTED_ARCH=" + runtime.GOARCH}
		if a.root != "" { // the user may have no access to the container's root directory from outside
			f, err := a.open(program)
			if err != nil {
				return nil, err
			}
			defer f.Close()
			cmd.Path, cmd.ExtraFiles = "/proc/self/fd/3", []*os.File{f}
		}
	}
	err := cmd.Run()
	return out.data, err
}

// head keeps the first 4 KiB that are written to it.
type head struct{ data []byte }

func (h *head) Write(p []byte) (int, error) {
	h.data = append(h.data, p[:min(len(p), 4<<10-len(h.data))]...)
	return len(p), nil
}
