package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/owner"
	"github.com/requorum/requorum/storage/catalog"
)

// Spool is a directory on the local disk for databases that are being processed. They are not encrypted there.
type Spool struct {
	// Dir is created if it is missing, with mode 0700 and the owner of the directory that contains it. Files in it have
	// no name, so the system removes them when the process ends in any way.
	Dir string
	// AllowMemory allows a Dir in memory (tmpfs). A database there takes memory from etcd and everything else.
	AllowMemory bool
}

// This much must stay free beside a database in the spool: a share of its size, because it grows until the stream
// opens, and a fixed amount for other programs that use the disk.
const (
	spareShare = 20 // a twentieth
	spareBytes = 64 << 20
)

// ErrSpool means that the spool directory cannot take the database: it has no space, is in memory, or is not writable.
var ErrSpool = errors.New("spool directory")

// File systems in memory, from linux/magic.h.
const (
	tmpfsMagic = 0x01021994
	ramfsMagic = 0x858458f6
)

// Create returns an empty file without a name, after it has checked that there is space for size bytes. The caller
// closes the file.
func (s Spool) Create(size int64) (f *os.File, err error) {
	if err := s.Ready(size); err != nil {
		return nil, err
	}
	if f, err := openTemp(filepath.Join(s.Dir, "db")); err == nil {
		return f, nil
	}
	// On other file systems, the file has a name for an instant. The new directory protects it then, even if other
	// users can read Dir, such as /var/tmp.
	dir, err := os.MkdirTemp(s.Dir, "spool-")
	if err != nil {
		return nil, fmt.Errorf("%w %s: %w (choose another with spool_dir)", ErrSpool, s.Dir, err)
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
	if err := owner.MkdirAll(s.Dir); err != nil {
		return fmt.Errorf("%w %s: %w (choose another with spool_dir)", ErrSpool, s.Dir, err)
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(s.Dir, &fs); err != nil {
		return fmt.Errorf("%w %s: %w", ErrSpool, s.Dir, err)
	}
	if kind := uint32(fs.Type); !s.AllowMemory && (kind == tmpfsMagic || kind == ramfsMagic) {
		return fmt.Errorf("%w %s is in memory (tmpfs), and a database there takes memory from etcd: "+
			"set spool_dir to a directory on disk, or allow it with allow_tmpfs_spool", ErrSpool, s.Dir)
	}
	free := int64(fs.Bavail) * int64(fs.Bsize)
	size = min(size, math.MaxInt64/2) // an impossible size must not overflow
	if need := size + size/spareShare + spareBytes; free < need {
		return fmt.Errorf("%w %s has %s free, but this database needs %s, including a reserve: "+
			"free some space, or set spool_dir to another disk", ErrSpool, s.Dir, catalog.Size(free),
			catalog.Size(need))
	}
	return nil
}

// spoolFile is a growing spool file with one writer and any number of readers. The writer never waits for a reader.
type spoolFile struct {
	file     *os.File
	uploaded chan struct{} // closed when a store has the whole file, and its trailer is right

	mu       sync.Mutex
	changed  sync.Cond // readable or complete
	size     int64     // written so far
	readable int64     // the part that readers know of
	complete bool
}

// wakeEvery is the number of new bytes after which waiting readers continue: they work in larger pieces than a stream
// arrives in.
const wakeEvery = 1 << 20

func newSpoolFile(f *os.File) *spoolFile {
	s := &spoolFile{file: f, uploaded: make(chan struct{})}
	s.changed.L = &s.mu
	return s
}

// Write appends to the file. Only one goroutine may write.
func (s *spoolFile) Write(p []byte) (int, error) {
	n, err := s.file.WriteAt(p, s.size) // only the writer changes size
	s.mu.Lock()
	s.size += int64(n)
	wake := s.size-s.readable >= wakeEvery
	if wake {
		s.readable = s.size
	}
	s.mu.Unlock()
	if wake {
		s.changed.Broadcast()
	}
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		err = fmt.Errorf("%w: the disk is full after %s: free some space, or set spool_dir to another disk: %w",
			ErrSpool, catalog.Size(s.size), err)
	}
	return n, err
}

// end marks the file as complete: readers end with io.EOF.
func (s *spoolFile) end() {
	s.mu.Lock()
	s.complete, s.readable = true, s.size
	s.mu.Unlock()
	s.changed.Broadcast()
}

// closeAfterUpload closes the file as soon as the upload has read it, unless ctx ends before. Freeing a large file
// takes a while, and until then the kernel may write it to disk in vain.
func (s *spoolFile) closeAfterUpload(ctx context.Context) {
	select {
	case <-s.uploaded:
		_ = s.file.Close() // its contents are no longer needed
	case <-ctx.Done():
	}
}

// read returns a reader of the file from its start. The reader waits for bytes that are not written yet, until ctx
// ends. It reports the number of new bytes to advance. The caller closes it.
func (s *spoolFile) read(ctx context.Context, advance func(n int64)) *spoolReader {
	r := &spoolReader{ctx: ctx, spool: s, sum: dbfile.NewSum(), advance: advance}
	r.stop = context.AfterFunc(ctx, func() {
		s.mu.Lock() // otherwise, a reader between its test of ctx and its wait would miss the broadcast
		defer s.mu.Unlock()
		s.changed.Broadcast()
	})
	return r
}

type spoolReader struct {
	ctx     context.Context // an io.Reader has no other way to get it
	stop    func() bool
	spool   *spoolFile
	offset  int64
	sum     *dbfile.Sum // of the bytes before offset
	advance func(n int64)
}

func (r *spoolReader) Read(p []byte) (int, error) {
	s := r.spool
	s.mu.Lock()
	for r.offset >= s.readable && !s.complete && r.ctx.Err() == nil {
		s.changed.Wait()
	}
	available := s.readable - r.offset
	s.mu.Unlock()
	switch {
	case r.ctx.Err() != nil:
		return 0, context.Cause(r.ctx)
	case available == 0:
		return 0, io.EOF
	}
	n, err := s.file.ReadAt(p[:min(int64(len(p)), available)], r.offset)
	r.offset += int64(n)
	_, _ = r.sum.Write(p[:n]) // never fails
	r.advance(int64(n))
	if err == io.EOF && n > 0 {
		err = nil
	}
	return n, err
}

// SHA256 returns the sha256 of the bytes that were read, in hex: see [repository.Source].
func (r *spoolReader) SHA256() string { return r.sum.SHA256() }

func (r *spoolReader) Close() error {
	r.stop()
	return nil
}
