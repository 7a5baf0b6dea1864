package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage/catalog"
)

// Spool is a directory on the local disk for databases that are being processed. They are not encrypted there.
type Spool struct {
	// Dir is created if it is missing, with mode 0700 and the owner of the directory that contains it. Files in it have
	// no name, so the system removes them when the process ends in any way.
	Dir string
	// AllowMemory allows a Dir in memory (tmpfs). A database there takes memory from etcd and everything else.
	AllowMemory bool
	// IsByFlags makes errors name the flags for these fields, and not their keys in the configuration.
	IsByFlags bool
}

// spell returns a key of the configuration as the user writes it.
func (s Spool) spell(key string) string {
	if s.IsByFlags {
		return "--" + strings.ReplaceAll(key, "_", "-")
	}
	return key
}

// ErrSpool means that the spool directory cannot take the database: it has no space, is in memory, or is not writable.
var ErrSpool = errors.New("spool directory")

// Create returns an empty file without a name, after it has checked that there is space for size bytes. The caller
// closes the file.
func (s Spool) Create(size int64) (f *os.File, err error) {
	if err := s.Ready(size); err != nil {
		return nil, err
	}
	if f, err := disk.OpenTemp(filepath.Join(s.Dir, "db")); err == nil {
		return f, nil
	}
	// On other file systems, the file has a name for an instant. The new directory protects it then, even if other
	// users can read Dir, such as /var/tmp.
	dir, err := os.MkdirTemp(s.Dir, "spool-")
	if err != nil {
		return nil, s.explainUnwritable(err)
	}
	name := filepath.Join(dir, "db")
	f, err = os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w %s: %w", ErrSpool, s.Dir, err), os.Remove(dir))
	}
	if err := errors.Join(os.Remove(name), os.Remove(dir)); err != nil {
		return nil, errors.Join(fmt.Errorf("%w %s: %w", ErrSpool, s.Dir, err), f.Close())
	}
	return f, nil
}

// Ready creates the directory if it is missing. It returns ErrSpool if the directory is in memory, or has too little
// space for size bytes.
func (s Spool) Ready(size int64) error {
	if s.Dir == "" {
		return fmt.Errorf("%w: none is configured (spool_dir)", ErrSpool)
	}
	if err := disk.MkdirAll(s.Dir); err != nil {
		return s.explainUnwritable(err)
	}
	free, err := disk.Free(s.Dir)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSpool, err)
	}
	if !s.AllowMemory && disk.IsInMemory(s.Dir) {
		return fmt.Errorf("%w %s is in memory (tmpfs), and a database there takes memory from etcd: "+
			"set %s to a directory on disk, or allow it with %s%s", ErrSpool, s.Dir, s.spell("spool_dir"),
			s.spell("allow_tmpfs_spool"), archive.MoveAdvice(s.Dir))
	}
	return s.requireRoom(free, size)
}

// CheckRoom returns ErrSpool if the disk of the directory is known to have too little space for size bytes. It creates
// nothing, and needs no right to write.
func (s Spool) CheckRoom(size int64) error {
	for dir := s.Dir; ; dir = filepath.Dir(dir) {
		free, err := disk.Free(dir)
		if err == nil {
			return s.requireRoom(free, size)
		}

		wouldBeCreated := errors.Is(err, os.ErrNotExist) && dir != filepath.Dir(dir)
		if !wouldBeCreated {
			return nil
		}
	}
}

func (s Spool) requireRoom(free, size int64) error {
	if need := disk.WithReserve(size); free < need {
		return fmt.Errorf("%w %s has %s free, but this database needs %s, including a reserve: "+
			"free some space, or set %s to another disk%s", ErrSpool, s.Dir, catalog.Size(free),
			catalog.Size(need), s.spell("spool_dir"), archive.MoveAdvice(s.Dir))
	}
	return nil
}

func (s Spool) explainUnwritable(err error) error {
	return fmt.Errorf("%w %s: %w (choose another with %s)%s", ErrSpool, s.Dir, err, s.spell("spool_dir"),
		archive.MoveAdvice(s.Dir))
}

// spoolWriter writes to a file in the spool, and explains a full disk.
type spoolWriter struct {
	file *os.File
	size int64 // written so far
}

func (w *spoolWriter) Write(p []byte) (int, error) {
	n, err := w.file.WriteAt(p, w.size)
	w.size += int64(n)
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		err = fmt.Errorf("%w: the disk is full after %s: free some space, or move spool_dir with all its "+
			"files to another disk: %w", ErrSpool, catalog.Size(w.size), err)
	}
	return n, err
}
