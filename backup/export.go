package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/writeback"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// ExportOptions configure [Export].
type ExportOptions struct {
	Repository *repository.Repository
	Progress   Progress

	// Revision, if not 0, is a past revision that the backup contains. The file is then an etcd snapshot of this
	// revision. See [dbfile.Rewind] for what etcd has no history of. The disk needs space for two databases.
	Revision int64
}

// Export writes the database of a backup to path, as an unencrypted etcd snapshot for etcdutl, after the checks of a
// full verification. The file appears when it is complete and synced, with mode 0600. Export never replaces a file: if
// path exists, the error is fs.ErrExist.
func Export(ctx context.Context, snap catalog.Snapshot, path string, o ExportOptions) error {
	if err := export(ctx, snap, path, o); err != nil {
		return fmt.Errorf("export %s: %w", snap.ID, err)
	}
	return nil
}

func export(ctx context.Context, snap catalog.Snapshot, path string, o ExportOptions) error {
	exists := fmt.Errorf("%s exists already (choose another name, or remove it): %w", path, fs.ErrExist)
	if _, err := os.Lstat(path); err == nil {
		return exists
	}
	m, err := o.Repository.Manifest(ctx, snap)
	if err != nil {
		return err
	}
	r := exportRun{snap: snap, manifest: m, repo: o.Repository, progress: progressOrNone(o.Progress)}
	file, err := createUnnamed(path)
	if err != nil {
		return err
	}
	if o.Revision == 0 || o.Revision == snap.Revision {
		err = r.writeWhole(ctx, file.File)
	} else {
		err = r.writePast(ctx, path, o.Revision, file.File)
	}
	if err == nil {
		err = file.publish(path)
	}
	if errors.Is(err, fs.ErrExist) {
		err = exists
	}
	if err := errors.Join(err, file.close()); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// unnamedFile is a file that gets its name when it is complete. Where the system does not support this, it has a
// temporary name before.
type unnamedFile struct {
	*os.File
	temporary bool
}

// createUnnamed creates a file in the directory of path.
func createUnnamed(path string) (unnamedFile, error) {
	f, err := openTemp(path)
	if !errors.Is(err, errors.ErrUnsupported) {
		return unnamedFile{f, false}, err
	}
	f, err = os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".unfinished-")
	return unnamedFile{f, true}, err
}

// publish gives the file its name. If path exists, the error is fs.ErrExist.
func (f unnamedFile) publish(path string) error {
	if f.temporary {
		return rename(f.Name(), path)
	}
	return linkTemp(f.File)
}

// close closes the file, and removes its temporary name.
func (f unnamedFile) close() error {
	err := f.Close()
	if !f.temporary {
		return err
	}
	if removeErr := os.Remove(f.Name()); !errors.Is(removeErr, fs.ErrNotExist) {
		err = errors.Join(err, removeErr)
	}
	return err
}

// exportRun is a run of [Export].
type exportRun struct {
	snap     catalog.Snapshot
	manifest catalog.Manifest
	repo     *repository.Repository
	progress Progress
}

// writeWhole writes the database to file, and checks it while the disk writes the rest.
func (r exportRun) writeWhole(ctx context.Context, file *os.File) error {
	early := writeback.Start(file)
	fetched, err := r.fetch(ctx, file, early.Advance)
	if err != nil {
		return errors.Join(err, early.Stop())
	}
	var disk errgroup.Group
	disk.Go(early.Stop)
	disk.Go(file.Sync)
	err = r.check(ctx, fetched)
	return errors.Join(err, disk.Wait())
}

// fetch writes the database to file. The sha256 is that of the manifest, and nothing else is checked.
func (r exportRun) fetch(ctx context.Context, file *os.File, onWrite func(n int64)) (fetchedFile, error) {
	r.progress.Start(StageFetch, r.manifest.Data.Bytes)
	defer r.progress.Done(StageFetch, "")
	return fetch(ctx, r.repo, r.snap, r.manifest, file, func(n int64) {
		r.progress.Advance(StageFetch, n)
		onWrite(n)
	})
}

// check checks a fetched database, and compares it with the manifest.
func (r exportRun) check(ctx context.Context, fetched fetchedFile) error {
	report, err := fetched.check(ctx, r.progress)
	if err != nil {
		return err
	}
	if err := differences(compareManifest(r.manifest, report)); err != nil {
		return fmt.Errorf("%w: it differs from its manifest: %w", ErrVerify, err)
	}
	return nil
}

// writePast writes a snapshot of a past revision to file. The whole database is in a temporary file in the directory of
// path meanwhile.
func (r exportRun) writePast(ctx context.Context, path string, revision int64, file *os.File) (err error) {
	whole, err := createUnnamed(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, whole.close()) }()
	fetched, err := r.fetch(ctx, whole.File, func(int64) {})
	if err != nil {
		return err
	}
	if err := r.check(ctx, fetched); err != nil {
		return err
	}
	past, err := dbfile.CheckInChild(ctx, whole.File, dbfile.CheckOptions{Unhashed: true, Revision: revision})
	if err != nil {
		return err
	}
	if err := dbfile.Rewind(ctx, whole.File, file, past); err != nil {
		return err
	}
	written, err := dbfile.CheckInChild(ctx, file, dbfile.CheckOptions{})
	if err != nil {
		return err
	}
	if written.HashKV != past.HashKV || written.Keys != past.Keys {
		return fmt.Errorf("the new file has %d keys and HashKV %+v, but the backup has %d keys and %+v at revision %d",
			written.Keys, written.HashKV, past.Keys, past.HashKV, revision)
	}
	if err := dbfile.AddTrailer(file, written); err != nil {
		return err
	}
	return file.Sync()
}

// rename renames a file. If path exists, the error is fs.ErrExist. File systems without hard links (vfat, some network
// file systems) cannot do this in one step, so rename creates path as an empty file first.
func rename(temporary, path string) error {
	err := os.Link(temporary, path)
	if !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	claim, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(claim.Close(), os.Rename(temporary, path)); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// syncDir makes new names in dir durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
