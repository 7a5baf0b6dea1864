package backup

import (
	"cmp"
	"context"
	"os"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// fetchedFile is the database of a backup in a local file. Its stored bytes and its sha256 are those of the manifest.
// The database itself is not checked yet.
type fetchedFile struct {
	*os.File
	sum *dbfile.Sum
}

// fetch writes the database of a backup to an empty file.
func fetch(ctx context.Context, repo *repository.Repository, snap catalog.Snapshot, m catalog.Manifest, file *os.File,
	advance func(n int64)) (f fetchedFile, err error) {
	f.File = file
	err = repo.FetchHashed(ctx, snap, m, file, func() repository.Hash {
		f.sum = dbfile.NewSum()
		return f.sum
	}, advance)
	return f, err
}

// check checks the database in a child process. The child does not hash the file: fetch did.
func (f fetchedFile) check(ctx context.Context, progress Progress) (dbfile.Report, error) {
	info, err := f.Stat()
	if err != nil {
		return dbfile.Report{}, err
	}
	progress.Start(StageCheck, info.Size())
	defer progress.Done(StageCheck, "")
	report, err := dbfile.CheckInChild(ctx, f.File, dbfile.CheckOptions{
		TrailerRequired: true, Unhashed: true,
		Progress: difference(func(n int64) { progress.Advance(StageCheck, n) }),
	})
	return report, cmp.Or(f.sum.CheckTrailer(), err) // a wrong trailer explains other errors
}
