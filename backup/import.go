package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/storage/catalog"
)

// StageRead is the stage of [Import] that reads the file.
const StageRead = "read"

// Import stores a database file of another program: a snapshot of etcdctl, or the raw member/snap/db of a stopped
// member, which gets the sha256 trailer that a snapshot has. Both may be packed, see [dbfile.OpenSnapshotFile]. The
// file is checked as in [Take]. The backup has the time of the file and a line of its own: no backup continues this
// line, and a restore uses it only by name.
//
// With [TakeOptions.Saved], no file is opened, and path is the reason for saving.
//
// Import ignores the options Client, Prove, Idle, RefuseHeld and Run. It returns results and errors as Take does.
func Import(ctx context.Context, path string, o TakeOptions) (Result, error) {
	r := newBackupRun(o, "import")
	return r.finish(ctx, func() (Result, error) {
		result, err := r.importFile(ctx, path)
		if err != nil && !errors.Is(err, ErrPartial) {
			err = fmt.Errorf("import %s: %w", path, err)
		}
		return result, err
	})
}

// Examine checks a file as Import does, without storing it.
func Examine(ctx context.Context, path string, o TakeOptions) (dbfile.Report, error) {
	r := newBackupRun(o, "import")
	in, err := r.spoolImport(ctx, path, dbfile.CheckOptions{})
	if err != nil {
		return dbfile.Report{}, fmt.Errorf("check %s: %w", path, err)
	}
	return in.report, in.file.Close()
}

// importedFile is a checked copy of a file to import.
type importedFile struct {
	file     *os.File
	modified time.Time // the time of the original, or now if that is in the future
	report   dbfile.Report
}

// spoolImport copies the file into the spool and checks the copy: the file itself must not be changed, and may change
// at any time. The caller closes the copy.
func (r *backupRun) spoolImport(ctx context.Context, path string,
	o dbfile.CheckOptions) (_ *importedFile, err error) {
	source := r.Saved.File
	if source != nil {
		_, err = source.Seek(0, io.SeekStart)
	} else if source, err = os.Open(path); err == nil {
		defer source.Close()
	}
	if err != nil {
		return nil, err
	}
	info, err := source.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("it is not a regular file but %s: name a snapshot, or member/snap/db in a data dir",
			info.Mode().Type())
	}
	content, err := dbfile.OpenSnapshotFile(source)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	file, err := r.Spool.Create(content.MaxSize)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, file.Close())
		}
	}()
	in := &importedFile{file: file, modified: info.ModTime()}
	if in.modified.After(r.started) || r.Saved.File != nil {
		in.modified = r.started
	}
	if err := r.read(ctx, content, &spoolWriter{file: file}, info.Size()); err != nil {
		return nil, err
	}
	if in.report, err = r.check(ctx, file, o); err != nil {
		return nil, err
	}
	return in, nil
}

func (r *backupRun) importFile(ctx context.Context, path string) (Result, error) {
	in, err := r.spoolImport(ctx, path, dbfile.CheckOptions{})
	if err != nil {
		return Result{}, err
	}
	file := in.file
	defer file.Close()
	if !in.report.Trailer {
		if err := dbfile.AddTrailer(file, in.report); err != nil {
			return Result{}, err
		}
	}
	if !in.report.Trailer && r.Saved.File == nil {
		r.warn("%s has no sha256 trailer, so it is a member's own file: changes that were only in its WAL are missing",
			filepath.Base(path))
	}
	return r.storeImport(ctx, path, in)
}

// storeImport stores a checked file in a new line.
func (r *backupRun) storeImport(ctx context.Context, path string, in *importedFile) (Result, error) {
	line := catalog.Line{
		Format: catalog.Format, Line: catalog.NewID(catalog.KindLine), Cluster: r.Cluster,
		Time:          r.started.UTC().Truncate(time.Second),
		FirstRevision: in.report.Revision, RaftTerm: in.report.RaftTerm,
		Reason: "import of " + filepath.Base(path), Source: catalog.LineImport,
	}
	if r.Saved.File != nil {
		line.Reason, line.SavedUntil = path, r.Saved.Until.UTC().Truncate(time.Second)
	}
	manifest := catalog.Manifest{
		Revision: in.report.Revision, Source: catalog.SourceImport, Version: r.Version, Host: r.Host,
		RaftTerm: in.report.RaftTerm, Config: r.Config, Partial: r.Saved.Partial, Members: r.Saved.Members,
		SavedUntil: line.SavedUntil,
	}
	describeFile(&manifest, in.report)
	if !in.report.Trailer {
		manifest.Proofs[0].Detail = "added by the import: the file had none"
	}
	return r.storeFile(ctx, &clusterState{line: line, newLine: true}, in, manifest, r.readFacts(ctx, in.report))
}

// storeFile stores a checked file with its trailer in the line of source.
func (r *backupRun) storeFile(ctx context.Context, source *clusterState, in *importedFile, manifest catalog.Manifest,
	facts catalog.Facts) (Result, error) {
	info, err := in.file.Stat()
	if err != nil {
		return Result{}, err
	}
	upload, err := r.Repository.Begin(ctx, catalog.NewSnapshot(source.line.Line, in.modified, in.report.Revision, false))
	if err != nil {
		return Result{}, err
	}
	defer upload.Abort(ctx) // it does nothing after the commit
	if err := r.upload(ctx, upload, completeSpoolFile(in.file, info.Size()), info.Size()); err != nil {
		return Result{}, err
	}
	manifest, err = r.commit(ctx, source, upload, manifest, facts)
	if err != nil {
		return Result{}, err
	}
	return r.copyToOthers(ctx, upload, manifest)
}

// read copies the file into the spool.
func (r *backupRun) read(ctx context.Context, from io.Reader, spool *spoolWriter, size int64) error {
	done := r.startStage(StageRead, size)
	w := &progressWriter{w: spool, advance: func(n int64) { r.Progress.Advance(StageRead, n) }}
	buffer := make([]byte, wakeEvery)
	for {
		n, err := from.Read(buffer)
		if _, writeErr := w.Write(buffer[:n]); writeErr != nil {
			done("failed")
			return writeErr
		}
		if err == nil {
			err = ctx.Err()
		}
		if err == io.EOF {
			w.flush()
			done(catalog.Size(spool.size))
			return nil
		}
		if err != nil {
			done("failed")
			return err
		}
	}
}
