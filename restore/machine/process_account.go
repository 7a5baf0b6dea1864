package machine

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
	"strings"
	"syscall"
	"time"
)

// An Account is the rights with which files are read and programs are run. The zero value is root, whose files and
// programs are used with the rights of this process.
type Account struct {
	Owner
	groups []int
	Root   string // the root directory of the account's container, or ""
}

// IsPrivileged reports whether the account is root or the user of this process, who gain nothing by misleading it.
func (a Account) IsPrivileged() bool { return a.UID == 0 || a.UID == os.Geteuid() }

// Owns reports whether a directory exists and belongs to the account. A data dir that root shares with etcd's group
// belongs to the owner of its member directory, unless it is a directory for all users, such as /tmp.
func (a Account) Owns(dir string) bool {
	info, err := os.Stat(dir)
	if err != nil || !filepath.IsAbs(dir) || !info.IsDir() {
		return false
	}
	if OwnerOfFile(info).UID == 0 && info.Mode()&fs.ModeSticky == 0 {
		if member, err := os.Lstat(filepath.Join(dir, "member")); err == nil {
			info = member
		}
	}
	return OwnerOfFile(info).UID == a.UID
}

// FindKeeper returns who decides what is at a path: the owner of the nearest directory that exists and is not root's,
// from the path upwards. It returns root if there is no such directory.
func FindKeeper(path string) Account {
	for ; ; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && OwnerOfFile(info).UID != 0 {
			return Account{Owner: OwnerOfFile(info)}
		}
		if path == filepath.Dir(path) {
			return Account{}
		}
	}
}

// ErrOtherUser means that this process cannot act with the rights of another user.
var ErrOtherUser = errors.New("it takes root to act as another user")

// Open opens a file or a directory for reading, with the rights of the account. If this process cannot take on these
// rights, it opens only what belongs to the account or is readable for all users.
func (a Account) Open(path string) (*os.File, error) {
	if !a.IsPrivileged() {
		if f, err := a.openAsUser(path); !errors.Is(err, ErrOtherUser) {
			return f, err
		}
	}
	f, err := os.OpenFile(path, openFlags, 0)
	if err != nil || a.IsPrivileged() {
		return f, err
	}
	if info, err := f.Stat(); err != nil || OwnerOfFile(info).UID != a.UID && info.Mode()&0o004 == 0 {
		f.Close()
		return nil, &fs.PathError{Op: "open", Path: path, Err: ErrOtherUser}
	}
	return f, nil
}

const openFlags = os.O_RDONLY | syscall.O_NONBLOCK | syscall.O_NOCTTY // a pipe would block

// errTooLarge is returned by [Account.ReadFile].
var errTooLarge = errors.New("larger than 1 MiB, the limit for files of settings")

// ReadFile reads a regular file with the rights of the account. It returns an error for a file that is larger than
// 1 MiB.
func (a Account) ReadFile(path string) ([]byte, error) {
	f, err := a.Open(path)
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

// Run runs a program with the rights of the account, and returns the beginning of its standard output. The program of
// another user gets neither the environment nor the terminal of this process.
func (a Account) Run(ctx context.Context, program string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	out := &head{}
	cmd.Stdout, cmd.WaitDelay = out, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a hangup must not end it
	if !a.IsPrivileged() {
		user := &syscall.Credential{Uid: uint32(a.UID), Gid: uint32(a.GID)}
		for _, group := range a.groups {
			user.Groups = append(user.Groups, uint32(group))
		}
		cmd.SysProcAttr.Credential = user
		cmd.Dir = "/"
		cmd.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin", "ETCD_UNSUPPORTED_ARCH=" + runtime.GOARCH}
		if a.Root != "" { // the user may have no access to the container's root directory from outside
			f, err := a.Open(program)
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

// etcd's user decides what is in a data dir, and gets what a restore reads there. So a link must not lead to a file
// that this user may not read.

// OpenBelow opens a regular file below the directory top. A link that leaves top is followed with the rights of the
// first directory on the way that is not root's.
func OpenBelow(top, path string) (*os.File, error) {
	rel, err := filepath.Rel(top, path)
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(top)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	f, err := root.OpenFile(rel, openFlags, 0)
	if err != nil {
		var keeper Account
		for name := range strings.SplitSeq(rel, string(filepath.Separator)) {
			if info, err := os.Stat(top); err == nil && keeper.UID == 0 {
				keeper.Owner = OwnerOfFile(info)
			}
			top = filepath.Join(top, name)
		}
		if f, err = keeper.Open(path); err != nil {
			return nil, fmt.Errorf("as user %d: %w", keeper.UID, err)
		}
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(err, f.Close(), fmt.Errorf("%s is no regular file", path))
	}
	return f, nil
}
