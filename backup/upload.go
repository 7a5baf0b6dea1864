package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// stream copies the database of m into the spool at full speed, and returns the version of its storage.
func (r *backupRun) stream(ctx context.Context, m etcd.MemberStatus, spool *spoolFile) (version string, err error) {
	done := r.startStage(StageStream, m.DBSize)
	size, version, err := r.receive(ctx, m, spool)
	switch {
	case err == nil:
		done(catalog.Size(size) + " from " + m.Label())
		return version, nil
	case !errors.Is(err, ErrSpool) && !errors.Is(err, etcd.ErrAuth): // these would be the same for every member
		err = memberError{err}
	}
	done("failed")
	return "", err
}

func (r *backupRun) receive(ctx context.Context, m etcd.MemberStatus, spool *spoolFile) (int64, string, error) {
	stream, err := r.Client.Snapshot(ctx, m.Endpoint, r.Idle)
	if err != nil {
		return 0, "", err
	}
	defer stream.Close()
	w := &progressWriter{w: spool, advance: func(n int64) { r.Progress.Advance(StageStream, n) }}
	if _, err := io.Copy(w, stream); err != nil {
		return 0, "", err
	}
	w.flush()
	if err := spool.end(); err != nil {
		return 0, "", err
	}
	return stream.Size, stream.Version, stream.Close() // this ends the transaction in the member
}

// confirmEarlyAbove is the stored size from which the data is confirmed during the check, because a store that reads it
// back needs a while. Smaller data is confirmed together with the facts, which saves a round trip.
const confirmEarlyAbove = 1 << 20

// upload stores the spool in the first store that takes it, while the spool grows. It compares the sha256 trailer, and
// asks the store to confirm large data.
func (r *backupRun) upload(ctx context.Context, up *repository.Upload, spool *spoolFile, size int64) error {
	done := r.startStage(StageUpload, size)
	var reader *spoolReader
	data, err := up.Data(ctx, func(ctx context.Context) (io.ReadCloser, error) {
		if reader != nil {
			r.Progress.Advance(StageUpload, -reader.offset) // the next store begins again
		}
		reader = spool.read(ctx, func(n int64) { r.Progress.Advance(StageUpload, n) })
		return reader, nil
	})
	if err == nil {
		err = reader.sum.CheckTrailer()
	}
	if err == nil {
		close(spool.uploaded)
	}
	if err == nil && data.StoredBytes > confirmEarlyAbove {
		_, err = up.Confirm(ctx)
	}
	if err != nil {
		done("failed")
		return err
	}
	done(fmt.Sprintf("compressed to %s, sent to %s", catalog.Size(data.StoredBytes), up.Store()))
	return nil
}

// commit stores the facts, asks the store to confirm all, and writes the manifest: then the backup exists.
func (r *backupRun) commit(ctx context.Context, source *clusterState, up *repository.Upload, manifest catalog.Manifest,
	facts catalog.Facts) (catalog.Manifest, error) {
	for _, err := range repository.StoreErrors(errors.Join(up.Refused()...)) {
		if r.isNew(err) {
			r.Log.Warn("the store did not take the backup", "backup", up.Snapshot().ID, "store", err.Store,
				"error", err.Err)
		}
		r.addWarning(err.Error())
	}
	r.warnOfUnreadHolds()

	done := r.startStage(StageCommit, 0)
	defer done("")
	if up.Snapshot().Encrypted {
		facts.Warnings, manifest.SealedWarnings = r.stored, len(r.stored)
	}
	if err := up.Facts(ctx, manifest.Revision, facts); err != nil {
		return manifest, err
	}
	if source.newLine || source.line.Deduced {
		if _, err := up.Confirm(ctx); err != nil { // no line is opened for a backup that Commit would refuse
			return manifest, err
		}
		if err := r.openLine(ctx, source.line, up.Store()); err != nil {
			return manifest, err
		}
	}
	manifest.Warnings = r.stored[manifest.SealedWarnings:]
	return up.Commit(ctx, manifest)
}

// openLine writes the line to all stores. Only the store of the backup must have it.
func (r *backupRun) openLine(ctx context.Context, line catalog.Line, store string) error {
	err := r.Repository.OpenLine(ctx, line)
	if err == nil {
		return nil
	}
	failed := repository.StoreErrors(err)
	if len(failed) == 0 ||
		slices.ContainsFunc(failed, func(f *repository.StoreError) bool { return f.Store == store }) {
		return err
	}
	if r.isNew(err) {
		r.warn("%v", err) // the copy of the backup includes the line
	}
	return nil
}

// copyToOthers copies the stored backup to the other stores.
func (r *backupRun) copyToOthers(ctx context.Context, up *repository.Upload,
	manifest catalog.Manifest) (Result, error) {
	result := Result{Manifest: manifest, Stores: []string{up.Store()}}
	var failed []error
	var commands []string
	for _, store := range r.Repository.Stores() {
		if store == up.Store() {
			continue
		}
		done := r.startStage(StageCopy, manifest.Snapshot().StoredBytes)
		err := r.Repository.Copy(ctx, up.Snapshot(), store, func(n int64) { r.Progress.Advance(StageCopy, n) })
		if err != nil {
			done("store " + store + " failed")
			failed = append(failed, err)
			commands = append(commands, fmt.Sprintf("%s copy %s --to %s", r.Command, r.Cluster, store))
			continue
		}
		done("to " + store)
		result.Stores = append(result.Stores, store)
	}
	if len(failed) == 0 {
		return result, nil
	}
	err := fmt.Errorf("%w: backup %s is in store %s, but not in every other: %w",
		ErrPartial, manifest.ID, up.Store(), errors.Join(failed...))
	if r.Command != "" {
		copyAgain := message.Paste(strings.Join(commands, "; ")).After("repair the store")
		err = &message.Error{Err: err, Offer: message.Of(copyAgain)}
	}
	return result, err
}

// progressWriter reports from time to time how many bytes were written.
type progressWriter struct {
	w       io.Writer
	n       int64 // not reported yet
	advance func(int64)
}

func (p *progressWriter) Write(b []byte) (int, error) {
	n, err := p.w.Write(b)
	if p.n += int64(n); p.n >= wakeEvery {
		p.flush()
	}
	return n, err
}

func (p *progressWriter) flush() {
	p.advance(p.n)
	p.n = 0
}
