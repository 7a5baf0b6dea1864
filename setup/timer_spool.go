package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
)

// A privateSpool is the spool of the daily check: a directory of root in the configured spool, and so on its volume.
//
// The service owns the configured spool, and could put a link in the place of that directory to redirect root's
// writes. So the directory stays open, and is reached through its file descriptor.
type privateSpool struct {
	dir *os.File
}

// openPrivateSpool creates the spool of the daily check, or opens the one that a killed check has left.
func openPrivateSpool(cfg *config.Config) (*privateSpool, error) {
	if err := disk.MkdirAll(string(cfg.SpoolDir)); err != nil {
		return nil, fmt.Errorf("spool_dir: %w", err)
	}
	path := filepath.Join(string(cfg.SpoolDir), "requorum-readiness")
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("spool_dir: %w", err)
	}

	dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, fmt.Errorf("the daily check needs the directory %s: remove what is there: %w", path, err)
	}
	var stat syscall.Stat_t
	err = syscall.Fstat(int(dir.Fd()), &stat)
	isPrivate := int(stat.Uid) == os.Geteuid() && stat.Mode&0o022 == 0
	if err == nil && !isPrivate {
		err = fmt.Errorf("the daily check needs %s, but another user can change it: remove it", path)
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}

	s := &privateSpool{dir: dir}
	if err := os.MkdirAll(s.Path(), 0o700); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return s, nil
}

// Path returns the directory for this process and its children. It is valid until Close.
func (s *privateSpool) Path() string {
	return fmt.Sprintf("/proc/%d/fd/%d/spool", os.Getpid(), s.dir.Fd())
}

// KnownPaths returns what replaces Path in a message by the paths that the operator knows: spool_dir for the directory,
// and its present name for a file in it.
func (s *privateSpool) KnownPaths() *strings.Replacer {
	return strings.NewReplacer(s.Path()+"/", s.dir.Name()+"/spool/", s.Path(), filepath.Dir(s.dir.Name()))
}

// Close removes the spool if it is empty. Otherwise the next check sweeps it.
func (s *privateSpool) Close() error {
	_ = os.Remove(s.Path())
	_ = syscall.Rmdir(s.dir.Name())
	return s.dir.Close()
}
