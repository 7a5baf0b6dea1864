//go:build unix && !linux

package mounts

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// IsPoint reports whether something is mounted at path.
func IsPoint(path string) (bool, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	parent, err := os.Stat(path + "/..")
	if err != nil {
		return false, err
	}
	a, ok := info.Sys().(*syscall.Stat_t)
	b, okb := parent.Sys().(*syscall.Stat_t)
	return ok && okb && a.Dev != b.Dev, nil
}

// IsVisible reports whether path may be a mount point.
func IsVisible(path string) bool {
	mounted, err := IsPoint(path)
	return mounted || err != nil
}

// Containing returns nothing, because only Linux lists its mounts here.
func Containing(string) []string { return nil }

// HasFUSE reports false, because only Linux lists its mounts here.
func HasFUSE() bool { return false }

// IsOnSeparateDisk reports false, because only Linux lists its mounts here.
func IsOnSeparateDisk(string) bool { return false }
