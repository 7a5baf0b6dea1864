package ssh

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/restore/hostapi"
)

// An archive is a database that is packed once for all hosts. Its packed pieces are in a file without a name, which the
// system removes when it is closed. Each host reads at its own speed, also while later pieces are being packed.
type archive struct {
	sum      string      // checksum of the database
	raw      io.ReaderAt // the database
	closeRaw func() error
	size     int64 // of the database
	packed   *os.File

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when ends or err changes
	ends    []int64       // offset in packed at which each piece ends
	err     error
	stopped bool
	done    chan struct{} // closed when packing has ended
}

// newArchive starts to pack the database db, whose checksum is sum. It creates its temporary files in dir.
func newArchive(dir, sum string, size int64, db io.Reader) (*archive, error) {
	a := &archive{sum: sum, size: size, changed: make(chan struct{}), done: make(chan struct{})}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make the spool directory: %w", err)
	}
	var err error
	if a.packed, err = openUnlinked(dir); err != nil {
		return nil, err
	}
	f, ok := db.(*os.File)
	if ok {
		f, err = duplicateFile(f)
	} else {
		f, err = copyToSpool(dir, db)
	}
	if err != nil {
		return nil, errors.Join(err, a.packed.Close())
	}
	a.raw, a.closeRaw = f, f.Close
	go a.pack()
	return a, nil
}

// openUnlinked creates a file without a name. The system removes it when it is closed.
func openUnlinked(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, "transfer-*")
	if err != nil {
		return nil, fmt.Errorf("make a file in the spool: %w", err)
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// duplicateFile returns a second descriptor of an open file, which may have been renamed or removed.
func duplicateFile(f *os.File) (*os.File, error) {
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s again: %w", f.Name(), err)
	}
	return os.NewFile(uintptr(fd), f.Name()), nil
}

// copyToSpool copies a database from a stream to a file, because a stream can only be read once.
func copyToSpool(dir string, db io.Reader) (*os.File, error) {
	f, err := openUnlinked(dir)
	if err != nil {
		return nil, err
	}
	if _, err := io.Copy(f, db); err != nil {
		return nil, errors.Join(fmt.Errorf("copy the database into the spool: %w", err), f.Close())
	}
	return f, nil
}

// pack writes all packed pieces. It stops early if the archive is closed.
func (a *archive) pack() {
	defer close(a.done)
	err := func() error {
		encoder, err := newEncoder()
		if err != nil {
			return err
		}
		defer encoder.Close()
		buf, packed, end := make([]byte, pieceSize), []byte(nil), int64(0)
		for at := int64(0); at < a.size; at += pieceSize {
			piece := buf[:min(pieceSize, a.size-at)]
			if _, err := a.raw.ReadAt(piece, at); err != nil {
				return fmt.Errorf("read the database: %w", err)
			}
			packed = encoder.EncodeAll(piece, packed[:0])
			if _, err := a.packed.WriteAt(packed, end); err != nil {
				return fmt.Errorf("pack the database into the spool: %w", err)
			}
			end += int64(len(packed))
			if !a.update(func() { a.ends = append(a.ends, end) }) {
				return errors.New("packing was stopped")
			}
		}
		return nil
	}()
	if err != nil {
		a.update(func() { a.err = err })
	}
}

// update changes ends or err and wakes the readers. It reports whether to continue, which is false after close.
func (a *archive) update(change func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
	close(a.changed)
	a.changed = make(chan struct{})
	return !a.stopped
}

// readPiece returns the packed piece i. It waits until that is packed. After the last piece it returns io.EOF.
func (a *archive) readPiece(ctx context.Context, i int, buf []byte) ([]byte, error) {
	if int64(i)*pieceSize >= a.size {
		return nil, io.EOF
	}
	for {
		a.mu.Lock()
		ends, err, changed := a.ends, a.err, a.changed
		a.mu.Unlock()
		switch {
		case i < len(ends):
			begin := int64(0)
			if i > 0 {
				begin = ends[i-1]
			}
			n := int(ends[i] - begin)
			if n > cap(buf) {
				buf = make([]byte, n)
			}
			_, err := a.packed.ReadAt(buf[:n], begin)
			return buf[:n], err
		case err != nil:
			return nil, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// startsWith reports whether the database begins with p.
func (a *archive) startsWith(ctx context.Context, p part) (bool, error) {
	if p.Size <= 0 || p.Size > a.size {
		return false, nil
	}
	sum, buf := hostapi.NewChecksum(), make([]byte, pieceSize)
	for at := int64(0); at < p.Size; at += pieceSize {
		if err := context.Cause(ctx); err != nil {
			return false, err
		}
		b := buf[:min(pieceSize, p.Size-at)]
		if _, err := a.raw.ReadAt(b, at); err != nil {
			return false, fmt.Errorf("read the database: %w", err)
		}
		sum.Write(b)
	}
	return hex.EncodeToString(sum.Sum(nil)) == p.Checksum, nil
}

// send writes the packed database from an offset to its end. After each piece it calls sent with the unpacked size.
func (a *archive) send(ctx context.Context, from int64, write func(packed []byte) error, sent func(n int64)) error {
	var buf []byte
	if from >= a.size {
		return nil
	}
	if offset := from % pieceSize; offset != 0 { // the offset is inside a piece, so that piece's rest is packed anew
		rest := make([]byte, min(pieceSize-offset, a.size-from))
		if _, err := a.raw.ReadAt(rest, from); err != nil {
			return fmt.Errorf("read the database: %w", err)
		}
		encoder, err := newEncoder()
		if err != nil {
			return err
		}
		packed := encoder.EncodeAll(rest, nil)
		if err := errors.Join(encoder.Close(), write(packed)); err != nil {
			return err
		}
		sent(int64(len(rest)))
		from += int64(len(rest))
	}
	for i := int(from / pieceSize); ; i++ {
		var err error
		if buf, err = a.readPiece(ctx, i, buf); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if err := write(buf); err != nil {
			return err
		}
		sent(min(pieceSize, a.size-int64(i)*pieceSize))
	}
}

// close stops packing and closes the files.
func (a *archive) close() error {
	a.mu.Lock()
	a.stopped = true
	a.mu.Unlock()
	<-a.done
	return errors.Join(a.packed.Close(), a.closeRaw())
}
