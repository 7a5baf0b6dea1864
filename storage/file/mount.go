package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/sys/hang"
	"github.com/requorum/requorum/internal/sys/mounts"
	"github.com/requorum/requorum/storage"
)

// noDiskError is [storage.ErrNoBucket] with its likely cause. It wraps nothing, because only the innermost error of a
// repeated failure is printed.
type noDiskError struct{}

var errNoDisk noDiskError

func (noDiskError) Error() string        { return storage.ErrNoBucket.Error() + " (is the disk mounted?)" }
func (noDiskError) Is(target error) bool { return target == storage.ErrNoBucket }

func (s *Store) missingParent() error {
	return fmt.Errorf("%w: %s does not exist. If the path is right, create it", errNoDisk, filepath.Dir(s.dir))
}

// checkMounted makes sure that the store's disk is there, if it has one of its own.
func (s *Store) checkMounted(ctx context.Context) error {
	if !s.mounted {
		return nil
	}

	missing, err := s.findMissingMount(ctx)
	if err != nil {
		return err
	}
	if missing != nil {
		return fmt.Errorf("%w: %s is in %s, but is not mounted (mounted: true)", errNoDisk, missing.Point, missing.NamedIn)
	}

	return s.fs.Do(ctx, s.refuseSystemDisk)
}

// findMissingMount returns a mount that the machine expects for the store, if the store is on the disk beneath it.
func (s *Store) findMissingMount(ctx context.Context) (*mounts.Mount, error) {
	for _, m := range mounts.Unlisted(mounts.Expected("/"), s.dir) {
		isBeneath, err := hang.Ask(ctx, s.fs, func() (bool, error) { return m.IsMissing() && !s.hasDiskBelow(m), nil })
		if err != nil {
			return nil, err
		}
		if isBeneath {
			return &m, nil
		}
	}
	return nil, nil
}

// hasDiskBelow reports whether a further file system, below the point of a mount, has the store.
func (s *Store) hasDiskBelow(m mounts.Mount) bool {
	for dir := s.dir; disk.IsInside(dir, m.Point); dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			return !disk.IsSameDevice(dir, m.Point)
		}
	}
	return false
}

// refuseSystemDisk returns an error if the store is, or would be created, on a file system of the system.
func (s *Store) refuseSystemDisk() error {
	path, err := filepath.EvalSymlinks(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		path, err = filepath.EvalSymlinks(filepath.Dir(s.dir))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return s.missingParent()
	}
	if err != nil {
		return err
	}

	for _, system := range mounts.SystemDirs() {
		if disk.IsInside(path, system) && disk.IsSameDevice(path, system) {
			return fmt.Errorf("%w: %s is on the system's own disk, and should be on another (mounted: true)", errNoDisk,
				s.dir)
		}
	}
	return nil
}
