package setup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
)

// This file gives the service its own files back. A copy of /etc/requorum from another machine has lost their group.

// findLockedOut returns the files in the directory of a configuration that the service needs, and cannot read.
func (s *Service) findLockedOut(ctx context.Context, cfg *config.Config) []string {
	dir := filepath.Dir(packagedConfig)
	paths := append([]string{packagedConfig}, disk.CopiesIn(dir).Paths()...)
	for name := range cfg.Clusters {
		paths = append(paths, disk.FetchedCopies(dir, name).Paths()...)
	}
	for _, f := range cfg.ServiceFiles() {
		// Without the group's right, the key of the backups is kept from the service on purpose.
		if info, err := os.Stat(f.Path); err == nil &&
			(!strings.HasSuffix(f.Key, ".identity_file") || info.Mode()&0o040 != 0) {
			paths = append(paths, f.Path)
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool {
		target, err := filepath.EvalSymlinks(path)
		return err != nil || target != path || !disk.IsInside(path, dir) || s.canRead(ctx, path)
	})
}

// letRead gives a file of findLockedOut, and the directories above it, to root and to the group of the service.
func (s *Service) letRead(path string) (err error) {
	for mode := fs.FileMode(0o640); path != filepath.Dir(filepath.Dir(packagedConfig)); mode = 0o750 {
		err = errors.Join(err, os.Lchown(path, 0, s.user.GID), os.Chmod(path, mode))
		path = filepath.Dir(path)
	}
	return err
}
