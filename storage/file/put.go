package file

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage"
)

// Put implements [storage.Store].
func (s *Store) Put(ctx context.Context, key string, r io.Reader) (storage.Object, error) {
	info, err := s.put(ctx, key, r)
	if own, ok := errors.AsType[*sourceError](err); ok {
		return storage.Object{}, fmt.Errorf("put %s: %w", key, own.err)
	}
	if err != nil {
		return storage.Object{}, s.wrapError(ctx, "put", key, err)
	}
	return storage.Object{Key: key, Size: info.Size(), Modified: info.ModTime()}, nil
}

func (s *Store) put(ctx context.Context, key string, r io.Reader) (fs.FileInfo, error) {
	if err := storage.CheckKey(key); err != nil {
		return nil, err
	}
	if err := s.refuseLinks(ctx, key); err != nil {
		return nil, err
	}
	if err := s.makeRoot(ctx); err != nil {
		return nil, err
	}

	target := s.path(key)
	if info, err := s.lstat(ctx, target); err == nil && !info.IsDir() {
		return nil, storage.ErrExists // before anything is read in vain
	}

	// Steps that make a name are waited for even if ctx ends, or the name could appear after the clean-up.
	naming := context.WithoutCancel(ctx)

	// One directory for each upload, with the key as the path in it: Unfinished can tell what it is.
	stage := filepath.Join(s.dir, unfinished, rand.Text())
	defer func() { _ = s.removeAll(naming, stage) }() // a sweep finds what stays

	whole := filepath.Join(stage, filepath.FromSlash(key))
	f, err := s.create(naming, whole)
	if err != nil {
		return nil, err
	}
	info, err := fill(ctx, f, r)
	if err != nil {
		_ = f.Close(naming) // the first error is the one that counts
		return nil, err
	}
	if err := f.Close(naming); err != nil {
		return nil, err
	}

	if err := s.publish(naming, whole, target); err != nil {
		s.removeEmpty(naming, filepath.Dir(target))
		return nil, err
	}
	return info, nil
}

// create makes a new file and its directories. Root gives them to the owner of the uploads' directory: the store's
// owner, or the service if it writes as a member of the store's group.
func (s *Store) create(ctx context.Context, name string) (*disk.TimedFile, error) {
	if err := s.makeDirs(ctx, filepath.Dir(name)); err != nil {
		return nil, err
	}

	return s.fs.Open(ctx, func() (*os.File, error) {
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err == nil {
			disk.InheritOwner(name, filepath.Dir(name))
		}
		return f, err
	})
}

// sourceError is an error of the caller's reader, to be told apart from those of the disk.
type sourceError struct{ err error }

func (e *sourceError) Error() string { return e.err.Error() }

// fill writes r to a file that is synced while it grows, and returns what the file is on disk.
func fill(ctx context.Context, f *disk.TimedFile, r io.Reader) (fs.FileInfo, error) {
	syncer := disk.StartSyncer(f.Unlimited())
	stop := sync.OnceValue(syncer.Stop)
	defer func() { go func() { _ = stop() }() }() // after an error, a sync may hang

	err := copyChunks(ctx, f, r, syncer)
	if errors.As(err, new(*sourceError)) {
		return nil, err
	}

	syncErr := f.Do(ctx, func(*os.File) error { return stop() })
	if err := cmp.Or(syncErr, err); err != nil { // a failed sync explains why later writes fail
		return nil, err
	}

	if err := f.Do(ctx, (*os.File).Sync); err != nil {
		return nil, err
	}
	return disk.UseTimed(ctx, f, (*os.File).Stat)
}

// copyChunks writes r to f. The time that r takes counts against no limit.
func copyChunks(ctx context.Context, f *disk.TimedFile, r io.Reader, syncer *disk.Syncer) error {
	buffer := make([]byte, chunkSize)
	for ctx.Err() == nil {
		n, readErr := r.Read(buffer)
		if n > 0 {
			f.Written += int64(n)
			if _, err := disk.UseTimed(ctx, f, func(f *os.File) (int, error) { return f.Write(buffer[:n]) }); err != nil {
				return err
			}
			syncer.Advance(int64(n))
		}

		if readErr == io.EOF {
			return nil
		}
		if readErr != nil {
			return &sourceError{readErr}
		}
	}
	return ctx.Err()
}

// publish gives the whole file its name, durably, unless the name is taken.
func (s *Store) publish(ctx context.Context, whole, target string) error {
	dir := filepath.Dir(target)

	// A Delete may remove a directory that it finds empty between our making it and our using it.
	for range 100 {
		err := s.makeDirs(ctx, dir)
		if err == nil {
			err = s.fs.Do(ctx, func() error { return nameNew(whole, target) })
		}

		switch {
		case err == nil:
			return s.syncParents(ctx, dir)
		case errors.Is(err, fs.ErrExist):
			if info, err := s.lstat(ctx, target); err == nil && info.IsDir() {
				return &fs.PathError{Op: "link", Path: target, Err: syscall.EISDIR}
			}
			return storage.ErrExists
		case !errors.Is(err, fs.ErrNotExist):
			return err
		}

		if _, err := s.lstat(ctx, whole); errors.Is(err, fs.ErrNotExist) {
			return errors.New("the upload was taken away before it was done, by a sweep perhaps")
		}
	}
	return fmt.Errorf("%s was removed again and again while it was written to", dir)
}

// errNoRename means that a file system can give a whole file no other name.
var errNoRename = errors.New("the file system can neither link nor rename a file")

// nameNew gives the file old the name new, in the safest way that the file system has. It returns fs.ErrExist if new is
// there already.
func nameNew(old, new string) error {
	var err error
	for _, name := range []func(old, new string) error{linkNew, renameNew, renameIfFree} {
		if err = name(old, new); !isUnsupported(err) {
			return err
		}
	}

	if errors.Is(err, fs.ErrPermission) { // as for an immutable directory
		return err
	}
	return errNoRename
}

// isUnsupported reports whether err is one of the ways in which file systems say that they lack a link or a rename.
func isUnsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL) ||
		errors.Is(err, syscall.EMLINK) || errors.Is(err, syscall.EXDEV)
}

// linkNew names the file old also new; fs.ErrExist if new is there already, even if someone made it this moment.
func linkNew(old, new string) error {
	err := os.Link(old, new)
	if !errors.Is(err, fs.ErrExist) {
		return err
	}

	// Over NFS a link whose answer was lost is repeated by the kernel and then finds itself.
	a, errA := os.Lstat(old)
	b, errB := os.Lstat(new)
	if errA == nil && errB == nil && os.SameFile(a, b) {
		return nil
	}
	return err
}

// renameIfFree looks for new just before the rename. As on a server of S3 without conditions, two writers in the same
// instant can both succeed.
func renameIfFree(old, new string) error {
	_, err := os.Lstat(new)
	if err == nil {
		return fs.ErrExist
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(old, new)
}

// syncParents syncs dir and its parents down from the store's directory. All of them, always: a directory found there
// may have been made a moment ago by another process that has not synced its parent yet. They are synced at the same
// time, so that they share a commit of the file system's journal.
func (s *Store) syncParents(ctx context.Context, dir string) error {
	var all errgroup.Group
	for child := ""; child != s.dir; child, dir = dir, filepath.Dir(dir) {
		parent := dir
		all.Go(func() error { return s.syncDir(ctx, parent) })
	}
	return all.Wait()
}
