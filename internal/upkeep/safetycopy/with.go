package safetycopy

import (
	"context"
	"os"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/storage/catalog"
)

// StoreWith returns [Store] with fixed options, for a package that does not import backup.
func StoreWith(o backup.TakeOptions) func(context.Context, *os.File, string) (catalog.Snapshot, error) {
	return func(ctx context.Context, file *os.File, reason string) (catalog.Snapshot, error) {
		result, err := Store(ctx, file, reason, o)
		if err != nil {
			return catalog.Snapshot{}, err
		}
		return result.Snapshot(), nil
	}
}
