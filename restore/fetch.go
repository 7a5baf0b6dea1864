package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/trimmed"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// fetchDatabase copies the source's database into the spool and checks it.
func (r *restoration) fetchDatabase(ctx context.Context, run string, src *databaseSource) (*preparedFile, dbfile.Report,
	error) {
	lock, err := r.lockSpool(run)
	if err != nil {
		return nil, dbfile.Report{}, err
	}
	f, err := os.OpenFile(r.spoolFile(run, "db"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, dbfile.Report{}, errors.Join(fmt.Errorf("make a file in the spool: %w", err), lock.Close())
	}
	fail := func(err error) (*preparedFile, dbfile.Report, error) {
		return nil, dbfile.Report{}, errors.Join(err, f.Close(), r.removeSpool(run), lock.Close())
	}
	if free, err := disk.Free(r.SpoolDir); err == nil && src.size > 0 && free < 2*src.size+(64<<20) {
		// One is started on, to predict.
		return fail(fmt.Errorf("spool_dir %s has %s free, twice the database (%s) passes through it: free some, "+
			"or choose another spool_dir", r.SpoolDir, catalog.Size(free), catalog.Size(src.size)))
	}
	r.Progress.Start("fetch", src.size)
	layout, err := src.writeTo(ctx, f, func(n int64) { r.Progress.Advance("fetch", n) })
	if err != nil {
		return fail(fmt.Errorf("fetch %s %s: %w", src.Kind, src.ID, err))
	}
	r.Progress.Done("fetch", src.Kind+" "+src.ID)
	r.Progress.Start("check", 0)
	report, err := r.checkDatabase(ctx, f, layout, src)
	if err != nil {
		return fail(err)
	}
	r.Progress.Done("check", fmt.Sprintf("revision %d, %d keys", report.Revision, report.Keys))
	if err := f.Close(); err != nil {
		return fail(fmt.Errorf("close the database in the spool: %w", err))
	}
	return &preparedFile{path: f.Name(), trimmed: layout, index: report.Index, lock: lock}, report, nil
}

// ownRepository returns the repository.Repository that fetches for r. Another program can pass a type with its own
// Fetch: then ok is false.
func ownRepository(r Backups) (own *repository.Repository, ok bool) {
	if drill, ok := r.(interface{ FetchesFrom() Backups }); ok {
		r = drill.FetchesFrom()
	}
	own, ok = r.(*repository.Repository)
	return own, ok
}

// writeTo writes the source's database to an empty file. layout is nil unless the file is trimmed.
func (s *databaseSource) writeTo(ctx context.Context, f *os.File, progress func(int64)) (layout *trimmed.Layout,
	err error) {
	if s.stream == nil {
		return nil, s.fetch(ctx, f, progress)
	}
	var w *trimmed.Writer
	err = s.stream(ctx, func() io.Writer {
		w = trimmed.NewWriter(io.NewOffsetWriter(f, 0)) // what is left of a damaged copy is outside its layout
		return w
	}, progress)
	if err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return new(w.Layout()), nil
}

// checkDatabase checks the source's database and compares it with its manifest. The report describes the state to
// restore, which can be a past one.
func (r *restoration) checkDatabase(ctx context.Context, f *os.File, layout *trimmed.Layout,
	src *databaseSource) (whole dbfile.Report, err error) {
	o := dbfile.CheckOptions{Select: dbfile.Select(agents.Selection(r.Agents)), TrailerRequired: src.trailer,
		Trimmed: layout, Unhashed: src.manifest != nil} // a backup was compared with its sha256 as it came
	var past dbfile.Report
	var pastErr error
	var checks sync.WaitGroup
	if src.Past { // at the same time, because each check reads the whole file
		o := o
		o.Revision = src.Revision
		checks.Go(func() { past, pastErr = dbfile.CheckInChild(ctx, f, o) })
	}
	whole, err = dbfile.CheckInChild(ctx, f, o)
	checks.Wait()
	if err = cmp.Or(err, pastErr); err != nil {
		return whole, fmt.Errorf("check %s %s: %w", src.Kind, src.ID, err)
	}
	if err := src.compareManifest(whole); err != nil || !src.Past {
		return whole, err
	}
	return past, nil
}
