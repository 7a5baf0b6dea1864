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
	return fetchAndCheck(ctx, f.File, progress, func(*dbfile.Growth) (fetchedFile, error) { return f, nil })
}

// fetchAndCheck does the same for a file that fetch writes. The child process starts meanwhile, and reads the pages
// that fetch reports to the Growth.
func fetchAndCheck(ctx context.Context, file *os.File, progress Progress,
	fetch func(*dbfile.Growth) (fetchedFile, error)) (dbfile.Report, error) {
	var sum *dbfile.Sum // nil before the file is complete
	report, err := dbfile.CheckInChild(ctx, file, dbfile.CheckOptions{
		TrailerRequired: true, Unhashed: true,
		Fill: func(growth *dbfile.Growth) error {
			fetched, err := fetch(growth)
			if err != nil {
				return err
			}
			info, err := file.Stat()
			if err != nil {
				return err
			}
			sum = fetched.sum
			progress.Start(StageCheck, info.Size())
			return nil
		},
		Progress: difference(func(n int64) { progress.Advance(StageCheck, n) }),
	})
	if sum == nil {
		return report, err
	}
	progress.Done(StageCheck, "")
	return report, cmp.Or(sum.CheckTrailer(), err) // a wrong trailer explains other errors
}
