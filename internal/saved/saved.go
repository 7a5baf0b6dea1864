// Package saved stores data that a command is about to destroy.
package saved

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/requorum/requorum/backup"
)

// KeptFor is the time after which a saved import expires, unless a person protects it.
const KeptFor = 30 * 24 * time.Hour

// Store checks an etcd database, with or without a sha256 trailer, and stores it as a saved import: a backup on a line
// of its own that is never "latest", is read and restored by its ID, counts for no rule of the retention, and expires
// after [KeptFor]. list shows the reason, such as "data dir of m3 before run r4f…". The file is only read.
//
// A nil error means that at least one store has confirmed the backup. Failures of the others are in Result.Warnings.
func Store(ctx context.Context, file *os.File, reason string, o backup.TakeOptions) (backup.Result, error) {
	now := time.Now
	if o.Now != nil {
		now = o.Now
	}
	o.Saved.File, o.Saved.Until = file, now().Add(KeptFor)
	result, err := backup.Import(ctx, reason, o)
	if errors.Is(err, backup.ErrPartial) {
		result.Warnings, err = append(result.Warnings, err.Error()), nil
	}
	return result, err
}
