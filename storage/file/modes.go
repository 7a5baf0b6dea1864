package file

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/requorum/requorum/internal/disk"
)

// IgnoresModes is for storage.IgnoresModes. It creates an empty hidden file with mode 0600, reads its mode, and removes
// it. That is in the parent if the store's directory has yet to be made.
func (s *Store) IgnoresModes(ctx context.Context) bool {
	if s.checkMounted(ctx) != nil {
		return false
	}
	info, err := disk.CallTimed(ctx, s.fs, func() (fs.FileInfo, error) {
		f, err := os.CreateTemp(s.dir, ".probe-")
		if errors.Is(err, fs.ErrNotExist) {
			f, err = os.CreateTemp(filepath.Dir(s.dir), ".probe-")
		}
		if err != nil {
			return nil, err
		}
		_ = f.Close()                              // nothing was written
		defer func() { _ = os.Remove(f.Name()) }() // it is hidden, and empty
		return os.Stat(f.Name())
	})
	const readableByOthers = 0o044
	return err == nil && info.Mode()&readableByOthers != 0
}
