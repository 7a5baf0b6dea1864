package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage"
)

// List implements [storage.Store]. It reads only directories that can hold an answer, one at a time. It passes over
// names that begin with a dot, and devices. A link is listed as an object that cannot be read, so that a manifest, a
// mark or a hold does not seem to be missing.
func (s *Store) List(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	return func(yield func(storage.Object, error) bool) {
		w := walk{s: s, prefix: prefix, after: after, yield: yield, folders: storage.RequestOf(ctx).Folders}
		if err := w.root(ctx); err != nil && !errors.Is(err, errStop) {
			yield(storage.Object{}, s.wrapError(ctx, "list", prefix, err))
		}
	}
}

// refuseLinks returns an error if a name before a slash of key is a link. No listing shows what is behind it, and
// its author would choose what root reads and writes.
func (s *Store) refuseLinks(ctx context.Context, key string) error {
	for i, c := range key {
		if c != '/' {
			continue
		}

		path := s.path(key[:i])
		target, err := disk.CallTimed(ctx, s.fs, func() (string, error) {
			target, _ := os.Readlink(path) // it is no link, or the next call reports the error
			return target, nil
		})
		if err != nil {
			return err
		}
		if target != "" {
			return fmt.Errorf("%w: %s is a link to %q: put that in its place, or mount it there", storage.ErrKey,
				path, target)
		}
	}
	return nil
}

var errStop = errors.New("the caller wants no more")

type walk struct {
	s             *Store
	prefix, after string
	yield         func(storage.Object, error) bool
	folders       bool // see [storage.Request]
}

// root walks the store.
func (w *walk) root(ctx context.Context) error {
	if err := w.s.checkMounted(ctx); err != nil {
		return err
	}
	if err := w.s.refuseLinks(ctx, w.prefix); err != nil {
		return err
	}
	return w.dir(ctx, "")
}

// dir walks the directory whose keys begin with head: "" or a key and a slash.
func (w *walk) dir(ctx context.Context, head string) error {
	entries, err := w.s.readDir(ctx, w.s.path(head))
	if errors.Is(err, fs.ErrNotExist) {
		if head == "" {
			return w.emptyRoot(ctx)
		}
		return nil // a Delete took it meanwhile
	}
	if err != nil {
		return err
	}
	// The order of whole keys is not that of the names in a directory: "a-b" comes before "a/c", because "-" comes
	// before "/". With its slash a directory sorts where its keys do.
	names := make([]string, 0, len(entries))
	after, isWithin := strings.CutPrefix(w.after, head)
	for _, e := range entries {
		switch {
		case isWithin && !e.IsDir() && e.Name() <= after: // not worth sorting
		case storage.CheckKey(e.Name()) != nil: // hidden, or not of requorum
		case e.IsDir():
			names = append(names, head+e.Name()+"/")
		case e.Type().IsRegular(), e.Type() == fs.ModeSymlink:
			names = append(names, head+e.Name())
		}
	}
	slices.Sort(names)
	for _, name := range names {
		if sub := name[len(name)-1] == '/'; sub {
			holds := strings.HasPrefix(name, w.prefix) || strings.HasPrefix(w.prefix, name)
			past := w.after >= name && !strings.HasPrefix(w.after, name)
			if holds && !past {
				if err := w.enter(ctx, name); err != nil {
					return err
				}
			}
			continue
		}
		if name <= w.after || !strings.HasPrefix(name, w.prefix) {
			continue
		}
		info, err := w.s.lstat(ctx, w.s.path(name))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
			continue // deleted meanwhile
		}
		if err != nil {
			return err
		}
		if !w.yield(storage.Object{Key: name, Size: info.Size(), Modified: info.ModTime()}, nil) {
			return errStop
		}
	}
	return nil
}

// enter walks a subdirectory. In a listing of folders, it yields only its name, unless it has no object.
func (w *walk) enter(ctx context.Context, head string) error {
	if !w.folders || len(head) <= len(w.prefix) {
		return w.dir(ctx, head)
	}

	untilFirst := walk{s: w.s, prefix: head, yield: func(storage.Object, error) bool { return false }}
	if err := untilFirst.dir(ctx, head); !errors.Is(err, errStop) {
		return err
	}
	if head > w.after && !w.yield(storage.Object{Key: head}, nil) {
		return errStop
	}
	return nil
}

// emptyRoot distinguishes a store that is still empty from a path that cannot be right.
func (w *walk) emptyRoot(ctx context.Context) error {
	if _, err := w.s.stat(ctx, filepath.Dir(w.s.dir)); errors.Is(err, fs.ErrNotExist) {
		return w.s.missingParent()
	} else if err != nil {
		return err
	}
	return nil
}
