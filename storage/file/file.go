// Package file keeps objects as files in a directory: a disk, a mounted share.
//
// A key is the path below the directory. An upload grows in .unfinished/, which listings never show, and is linked to
// its name only when it is whole and synced, so nothing partial is ever visible and nothing is ever overwritten,
// even with other writers. Files are 0600 and directories 0700. Every step that makes an object exist is synced,
// directories too: after Put returned, a power loss does not take it away.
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
	"syscall"

	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/storage"
)

// unfinished is the directory of uploads under way. [storage.CheckKey] refuses keys that begin with a dot, so it
// cannot meet an object.
const unfinished = ".unfinished"

// Options say where the files are.
type Options struct {
	// Dir is the directory. The first Put creates it if its parent is there; a missing parent is
	// [storage.ErrNoBucket], because it rather means that a disk is not mounted or a path is misspelt.
	Dir string

	// Mounted means that the directory is on another disk than the system. While it is not, nothing is read or written,
	// and the error is [storage.ErrNoBucket]: an empty mount point looks like a new store, and would fill the system's
	// disk.
	Mounted bool
}

// Store is a [storage.Store], [storage.Confirmer] and [storage.Sweeper]. Any number of processes may use one
// directory at once.
type Store struct {
	dir     string // absolute
	mounted bool
}

// New returns the store in o.Dir. It touches nothing.
func New(o Options) (*Store, error) {
	if o.Dir == "" {
		return nil, errors.New("file store: no directory given")
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("file store %s: %w", o.Dir, err)
	}
	return &Store{dir, o.Mounted}, nil
}

func (s *Store) path(key string) string { return filepath.Join(s.dir, filepath.FromSlash(key)) }

func (s *Store) isDirectory() bool {
	info, err := os.Stat(s.dir)
	return err == nil && info.IsDir()
}

// wrapError gives err its class and advice.
func (s *Store) wrapError(op, key string, err error) error {
	e := &storage.Error{Op: op, Store: "file://" + filepath.ToSlash(s.dir), Key: key, Err: err}
	switch {
	case errors.Is(err, storage.ErrKey), errors.Is(err, storage.ErrNoBucket), errors.Is(err, storage.ErrExists):
	case errors.Is(err, fs.ErrNotExist):
		e.Kind = fs.ErrNotExist
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		e.Kind, e.Advice = storage.ErrFull, "free some space there, or delete old backups with expire --now"
	case errors.Is(err, syscall.EROFS):
		e.Kind, e.Advice = storage.ErrDenied, "the file system is mounted read-only"
	case errors.Is(err, fs.ErrPermission):
		e.Kind, e.Advice = storage.ErrDenied, "check the owner and the mode of the directory and of what is in "+
			"it, or run as its owner; an immutable file needs chattr -i"
	case errors.Is(err, syscall.ENOTDIR) && !s.isDirectory():
		e.Kind, e.Advice = storage.ErrNoBucket, "the path of the store must be a directory"
	case errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.EISDIR):
		e.Kind, e.Advice = storage.ErrKey, "no object's name can be the directory of another"
	case errors.Is(err, syscall.ENAMETOOLONG):
		e.Kind = storage.ErrKey
	case errors.Is(err, syscall.ESTALE), errors.Is(err, syscall.EIO), errors.Is(err, syscall.ENOTCONN),
		errors.Is(err, syscall.EHOSTDOWN), errors.Is(err, syscall.ETIMEDOUT):
		e.Kind, e.Advice = storage.ErrUnreachable, "check the disk or the mount: see dmesg"
	}
	return e
}

// Put implements [storage.Store].
func (s *Store) Put(ctx context.Context, key string, r io.Reader) (storage.Object, error) {
	if err := storage.CheckKey(key); err != nil {
		return storage.Object{}, s.wrapError("put", key, err)
	}
	if err := s.refuseLinks(key); err != nil {
		return storage.Object{}, s.wrapError("put", key, err)
	}
	target := s.path(key)
	if info, err := os.Lstat(target); err == nil && !info.IsDir() {
		return storage.Object{}, s.wrapError("put", key, storage.ErrExists) // before anything is read in vain
	}
	if err := s.makeRoot(); err != nil {
		return storage.Object{}, s.wrapError("put", key, err)
	}
	// One directory for each upload, with the key as the path in it: Unfinished can tell what it is.
	stage := filepath.Join(s.dir, unfinished, rand.Text())
	defer os.RemoveAll(stage)
	whole := filepath.Join(stage, filepath.FromSlash(key))
	if err := disk.MkdirAll(filepath.Dir(whole)); err != nil {
		return storage.Object{}, s.wrapError("put", key, err)
	}
	info, err := s.write(ctx, whole, r)
	if own, ok := errors.AsType[*sourceError](err); ok {
		return storage.Object{}, fmt.Errorf("put %s: %w", key, own.err)
	} else if err != nil {
		return storage.Object{}, s.wrapError("put", key, err)
	}
	if err := s.publish(whole, target); err != nil {
		s.removeEmpty(filepath.Dir(target))
		return storage.Object{}, s.wrapError("put", key, err)
	}
	return storage.Object{Key: key, Size: info.Size(), Modified: info.ModTime()}, nil
}

// sourceError is an error of the caller's reader or context, to be told apart from those of the disk.
type sourceError struct{ err error }

func (e *sourceError) Error() string { return e.err.Error() }

// source reads what is put. It ends with its context and lives as long as one Put.
type source struct {
	ctx context.Context
	r   io.Reader
}

func (s *source) Read(p []byte) (int, error) {
	if s.ctx.Err() != nil {
		return 0, &sourceError{context.Cause(s.ctx)}
	}
	n, err := s.r.Read(p)
	if err != nil && err != io.EOF {
		err = &sourceError{err}
	}
	return n, err
}

// growingFile is a file that is synced while it grows.
type growingFile struct {
	f    *os.File
	disk *disk.Syncer
}

func (g growingFile) Write(p []byte) (int, error) {
	n, err := g.f.Write(p)
	g.disk.Advance(int64(n))
	return n, err
}

// write makes a synced file of r and returns what it is on disk.
func (s *Store) write(ctx context.Context, name string, r io.Reader) (fs.FileInfo, error) {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	disk.InheritOwner(name, s.dir)
	disk := disk.StartSyncer(f)
	_, err = io.CopyBuffer(growingFile{f, disk}, &source{ctx, r}, make([]byte, 256<<10))
	if err := cmp.Or(disk.Stop(), err); err != nil { // a failed sync explains why later writes fail
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, &sourceError{context.Cause(ctx)}
	}
	if err := f.Sync(); err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return info, f.Close()
}

// publish gives the whole file its name, durably, unless the name is taken.
func (s *Store) publish(whole, target string) error {
	dir := filepath.Dir(target)
	// A Delete may remove a directory that it finds empty between our making it and our using it.
	for range 100 {
		err := disk.MkdirAll(dir)
		if errors.Is(err, fs.ErrExist) {
			continue // it was made and removed again while MkdirAll looked: the key is not taken by that
		}
		if err == nil {
			err = linkNew(whole, target)
		}
		if errors.Is(err, fs.ErrNotExist) {
			if _, err := os.Lstat(whole); err != nil {
				return errors.New("the upload was taken away before it was done, by a sweep perhaps")
			}
			continue
		}
		if errors.Is(err, fs.ErrExist) {
			if info, err := os.Lstat(target); err == nil && info.IsDir() {
				return &fs.PathError{Op: "link", Path: target, Err: syscall.EISDIR}
			}
			return storage.ErrExists
		}
		if err != nil {
			return err
		}
		return s.syncParents(dir)
	}
	return fmt.Errorf("%s was removed again and again while it was written to", dir)
}

// linkNew names the file old also new; fs.ErrExist if new is there already, even if someone made it this moment.
func linkNew(old, new string) error {
	err := os.Link(old, new)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrExist):
		// Over NFS a link whose answer was lost is repeated by the kernel and then finds itself.
		a, errA := os.Lstat(old)
		b, errB := os.Lstat(new)
		if errA == nil && errB == nil && os.SameFile(a, b) {
			return nil
		}
		return err
	case errors.Is(err, syscall.EPERM), errors.Is(err, errors.ErrUnsupported), errors.Is(err, syscall.EMLINK):
		return renameNew(old, new) // FAT, exFAT, some network shares: no hard links
	}
	return err
}

// syncParents syncs dir and its parents down from the store's directory. All of them, always: a directory found there
// may have been made a moment ago by another process that has not synced its parent yet.
func (s *Store) syncParents(dir string) error {
	for {
		if err := syncDir(dir); err != nil {
			return err
		}
		if dir == s.dir {
			return nil
		}
		dir = filepath.Dir(dir)
	}
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	err = d.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil // some network file systems have no such thing; they order it themselves
	}
	return err
}

// noDiskError is [storage.ErrNoBucket] with its likely cause. It wraps nothing, because only the innermost error of a
// repeated failure is printed.
type noDiskError struct{}

var errNoDisk noDiskError

func (noDiskError) Error() string        { return storage.ErrNoBucket.Error() + " (is the disk mounted?)" }
func (noDiskError) Is(target error) bool { return target == storage.ErrNoBucket }

// checkMounted makes sure that the store's disk is there, if it has one of its own.
func (s *Store) checkMounted() error {
	if !s.mounted {
		return nil
	}
	var here, system syscall.Stat_t
	err := syscall.Stat(s.dir, &here)
	if errors.Is(err, fs.ErrNotExist) {
		err = syscall.Stat(filepath.Dir(s.dir), &here)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return s.missingParent()
	case err != nil:
		return err
	}
	if err := syscall.Stat("/", &system); err != nil {
		return err
	}
	if here.Dev == system.Dev {
		return fmt.Errorf("%w: %s is on the system's own disk, and should be on another (mounted: true)", errNoDisk, s.dir)
	}
	return nil
}

// makeRoot creates the store's directory, but not its parent.
func (s *Store) makeRoot() error {
	if err := s.checkMounted(); err != nil {
		return err
	}
	err := os.Mkdir(s.dir, 0o700)
	switch {
	case err == nil:
		disk.InheritOwner(s.dir, filepath.Dir(s.dir))
		return syncDir(filepath.Dir(s.dir))
	case errors.Is(err, fs.ErrExist):
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return s.missingParent()
	}
	return err
}

func (s *Store) missingParent() error {
	return fmt.Errorf("%w: %s does not exist. If the path is right, create it", errNoDisk, filepath.Dir(s.dir))
}

// Get implements [storage.Store].
func (s *Store) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	if err := storage.CheckKey(key); err != nil {
		return nil, s.wrapError("get", key, err)
	}
	if offset < 0 {
		return nil, s.wrapError("get", key, fmt.Errorf("offset %d is negative", offset))
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("get %s: %w", key, context.Cause(ctx))
	}
	if err := cmp.Or(s.checkMounted(), s.refuseLinks(key+"/")); err != nil {
		return nil, s.wrapError("get", key, err)
	}
	f, err := s.openInside(key)
	if err == nil {
		var info fs.FileInfo
		if info, err = f.Stat(); err == nil && !info.Mode().IsRegular() {
			err = fs.ErrNotExist
		}
		if err == nil {
			_, err = f.Seek(offset, io.SeekStart)
		}
		if err != nil {
			_ = f.Close() // the first error is the one that counts
		}
	}
	if errors.Is(err, syscall.ENOTDIR) {
		err = fs.ErrNotExist // an element of the key is an object: the key itself cannot be
	}
	if err != nil {
		return nil, s.wrapError("get", key, err)
	}
	return &stream{ctx: ctx, s: s, key: key, f: f}, nil
}

// openInside opens a file of the store, and no other one, even if a link is made at this moment.
func (s *Store) openInside(key string) (*os.File, error) {
	root, err := os.OpenRoot(s.dir + "/")
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return root.OpenFile(filepath.FromSlash(key), os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe would wait for a writer
}

// stream reads one object. It ends with the context of its Get, which it therefore keeps.
type stream struct {
	ctx context.Context
	s   *Store
	key string
	f   *os.File
}

func (r *stream) Read(p []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, fmt.Errorf("get %s: %w", r.key, context.Cause(r.ctx))
	}
	n, err := r.f.Read(p)
	if err != nil && err != io.EOF {
		err = r.s.wrapError("get", r.key, err)
	}
	return n, err
}

func (r *stream) Close() error { return r.f.Close() }

// Delete implements [storage.Store]. Directories that become empty go with it.
func (s *Store) Delete(ctx context.Context, key string) error {
	if err := storage.CheckKey(key); err != nil {
		return s.wrapError("delete", key, err)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("delete %s: %w", key, context.Cause(ctx))
	}
	target := s.path(key)
	info, err := os.Lstat(target)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || err == nil && info.IsDir() {
		return nil // os.Remove would take an empty directory too
	}
	if err == nil {
		err = os.Remove(target)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return s.wrapError("delete", key, err)
	}
	if err := syncDir(s.removeEmpty(filepath.Dir(target))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s.wrapError("delete", key, err)
	}
	return nil
}

// removeEmpty removes dir and its parents as far as they are empty, and returns the first path that stays. rmdir
// refuses a directory that is not empty, also one that a Put has just filled, and a file: no check of ours could.
func (s *Store) removeEmpty(dir string) string {
	for dir != s.dir && syscall.Rmdir(dir) == nil {
		dir = filepath.Dir(dir)
	}
	return dir
}
