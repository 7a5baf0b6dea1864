package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// SafetyCopyKeptFor is the time after which a saved import expires, unless the operator protects it.
const SafetyCopyKeptFor = 30 * 24 * time.Hour

// storeSafetyCopy checks an etcd database, with or without a sha256 trailer, and stores it as a saved import: a backup
// on a line of its own that is never "latest", is read and restored by its ID, counts for no rule of the retention, and
// expires after [SafetyCopyKeptFor]. list shows the reason, such as "data dir of m3 before run r4f…". The file is only
// read.
//
// A nil error means that a store with backups of the cluster has confirmed the import: an empty store can be the mount
// point of a missing disk. Failures of the other stores are in Result.Warnings.
func storeSafetyCopy(ctx context.Context, file *os.File, reason string, o TakeOptions) (Result, error) {
	var err error
	if o.Repository, err = forWriting(ctx, o.Repository, false); err != nil {
		return Result{}, err
	}
	return storeBesideBackups(ctx, file, reason, o)
}

// forWriting is [repository.Repository.ForWriting] for a safety copy. Where that allows no plain text, the copy is
// encrypted to all identities: a machine that only restores can lack the recipients, and only its user needs the copy.
// isDecrypted is [SafetyCopyPlaces.Decrypted].
func forWriting(ctx context.Context, repo *repository.Repository, isDecrypted bool) (*repository.Repository, error) {
	writer, refusal := repo.ForWriting(ctx)
	if refusal == nil && isDecrypted && !writer.IsEncrypting() {
		refusal = errors.New("it has values that are encrypted at rest, and the configuration has no recipients")
	}
	if refusal == nil {
		return writer, nil
	}

	identities, _ := repo.Changes().Identities() // unreadable ones count as none
	var keys []string
	for _, id := range identities {
		keys = append(keys, archive.RecipientOf(id))
	}
	o := repo.Options()
	var err error
	if o.Recipients, err = archive.ParseRecipients(keys); err != nil || len(keys) == 0 {
		return nil, refusal
	}
	return repository.New(o)
}

// storeBesideBackups is [storeSafetyCopy] with a repository from forWriting.
func storeBesideBackups(ctx context.Context, file *os.File, reason string,
	o TakeOptions) (Result, error) {
	h := history.Load(ctx, o.Repository)
	used := history.HoldingsOf(o.Repository.Stores(), h.Snaps, h.SnapsErr).Used()
	if len(used) == 0 {
		return Result{}, cmp.Or(h.SnapsErr, errors.New("no store has a backup of this cluster: mount the store, or "+
			"take a backup if it is new"))
	}
	result, err := storeAnywhere(ctx, file, reason, o)
	if err == nil && !slices.ContainsFunc(result.Stores, func(s string) bool { return slices.Contains(used, s) }) {
		err = fmt.Errorf("only the empty store %s has accepted it: %s", result.Stores[0],
			strings.Join(result.Warnings, "; "))
	}
	return result, err
}

// storeAnywhere is [storeSafetyCopy] in any store.
func storeAnywhere(ctx context.Context, file *os.File, reason string, o TakeOptions) (Result, error) {
	now := time.Now
	if o.Now != nil {
		now = o.Now
	}
	o.Saved.File, o.Saved.Until = file, now().Add(SafetyCopyKeptFor)
	result, err := Import(ctx, reason, o)
	if errors.Is(err, ErrPartial) {
		result.Warnings, err = append(result.Warnings, err.Error()), nil
	}
	return result, err
}

// StoreSafetyCopyWith returns [storeSafetyCopy] with fixed options, for a package that does not import backup.
func StoreSafetyCopyWith(o TakeOptions) func(context.Context, *os.File, string) (catalog.Snapshot, error) {
	return func(ctx context.Context, file *os.File, reason string) (catalog.Snapshot, error) {
		result, err := storeSafetyCopy(ctx, file, reason, o)
		if err != nil {
			return catalog.Snapshot{}, err
		}
		return result.Snapshot(), nil
	}
}
