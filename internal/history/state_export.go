package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/disk"
)

// Export writes a point to path, as a checked etcd snapshot. The file appears when it is complete and synced, with mode
// 0600. If path exists, the error is fs.ErrExist. For a past revision, the disk needs space for two databases.
func Export(ctx context.Context, p Point, path string, progress Progress) error {
	return Publish(p, path, func(file *os.File) error {
		if p.Past || p.Chain != nil {
			return writePast(ctx, p, path, file, progress)
		}
		return writeWhole(ctx, p, file, progress)
	})
}

// Publish is like [Export], with a function that writes and syncs the file.
func Publish(p Point, path string, write func(*os.File) error) error {
	if p.Partial() {
		return p.RefusePartial()
	}
	exists := fmt.Errorf("%s exists already (choose another name, or remove it): %w", path, fs.ErrExist)
	if _, err := os.Lstat(path); err == nil {
		return exists
	}
	file, err := disk.CreatePending(path)
	if err != nil {
		return err
	}
	if err = write(file.File); err == nil {
		err = file.Publish(path)
	}
	if errors.Is(err, fs.ErrExist) {
		err = exists
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	return disk.Sync(filepath.Dir(path))
}

// writeWhole opens a point in file. The disk writes the file while it grows and while it is checked.
func writeWhole(ctx context.Context, p Point, file *os.File, progress Progress) error {
	early := disk.StartSyncer(file)
	early.Expect(p.Size)
	stop := sync.OnceValue(early.Stop)
	var disk errgroup.Group
	_, err := Open(ctx, p, file, OpenOptions{Progress: onFetch{progress, early.Advance}, Fetched: func() {
		disk.Go(stop)
		disk.Go(file.Sync)
	}})
	return errors.Join(err, cmp.Or(disk.Wait(), stop()))
}

// onFetch also reports the fetched bytes to a function.
type onFetch struct {
	Progress
	advance func(n int64)
}

func (o onFetch) Advance(stage string, n int64) {
	if o.Progress.Advance(stage, n); stage == StageFetch {
		o.advance(n)
	}
}

// writePast writes a snapshot of a past revision to file. The whole database is in a temporary file in the directory of
// path meanwhile.
func writePast(ctx context.Context, p Point, path string, file *os.File, progress Progress) (err error) {
	whole, err := disk.CreatePending(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, whole.Close()) }()
	db, err := Open(ctx, p, whole.File, OpenOptions{Progress: progress})
	if err != nil {
		return err
	}
	past := db.State
	if err := dbfile.Rewind(ctx, db.File, file, past); err != nil {
		return err
	}
	written, err := dbfile.CheckInChild(ctx, file, dbfile.CheckOptions{})
	if err != nil {
		return err
	}
	if written.HashKV != past.HashKV || written.Keys != past.Keys {
		return fmt.Errorf("the new file has %d keys and HashKV %+v, but the source has %d keys and %+v at revision %d",
			written.Keys, written.HashKV, past.Keys, past.HashKV, p.Revision)
	}
	if err := dbfile.AddTrailer(file, written); err != nil {
		return err
	}
	return file.Sync()
}
