package local

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore/hostapi"
)

// partialDB returns the path of the database while it arrives from another machine. It is next to the staged dir, so
// that it can be moved instead of copied.
func (d *memberDirs) partialDB() string { return d.units()[0].Staged + ".db" }

// receive completes the partial file. After an interruption it keeps what has arrived. It removes the file if it is not
// the announced database.
func receive(ctx context.Context, path string, t hostapi.Transfer, req hostapi.StageRequest) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sum := hostapi.NewChecksum()
	size, err := io.Copy(sum, disk.NewContextReader(ctx, f))
	if err != nil {
		return fmt.Errorf("read what arrived before: %w", err)
	}
	from, err := t.Resume(size, hex.EncodeToString(sum.Sum(nil)))
	if err != nil {
		return err
	}
	if from != size {
		sum.Reset()
		size = 0
		if err := f.Truncate(0); err != nil {
			return err
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
	}
	n, err := io.Copy(f, io.TeeReader(disk.NewContextReader(ctx, t), sum))
	if err != nil {
		return fmt.Errorf("receive the database: %w", err)
	}
	if got := hex.EncodeToString(sum.Sum(nil)); size+n != req.Size || got != req.Checksum {
		return errors.Join(fmt.Errorf("the database arrived with %d bytes and checksum %s, not %d and %s", size+n, got,
			req.Size, req.Checksum), os.Remove(path))
	}
	return nil
}
