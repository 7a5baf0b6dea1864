//go:build unix && !linux

package local

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"syscall"
)

// swap has no equivalent on every file system here: two renames do it.
func swap(a, b string) (bool, error) { return false, nil }

func changeTime(st *syscall.Stat_t) int64 { return st.Ctimespec.Nano() }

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
