package backup

import (
	"cmp"
	"context"
	"os"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// fetch writes the database of a backup to an empty file, and returns its Sum. The stored bytes and the sha256 are
// those of the manifest. The database itself is not checked yet.
func fetch(ctx context.Context, repo *repository.Repository, snap catalog.Snapshot, m catalog.Manifest, file *os.File,
	advance func(n int64)) (sum *dbfile.Sum, err error) {
	err = repo.FetchHashed(ctx, snap, m, file, func() repository.Hash {
		sum = dbfile.NewSum()
		return sum
	}, advance)
	return sum, err
}

// checkWhileFetched checks the database that fetch writes to file. The child process reads the pages that fetch reports
// to the Growth. It does not hash the file, because fetch does.
func checkWhileFetched(ctx context.Context, file *os.File, progress Progress,
	fetch func(*dbfile.Growth) (*dbfile.Sum, error)) (dbfile.Report, error) {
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
			sum = fetched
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
