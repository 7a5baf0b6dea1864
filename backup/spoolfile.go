package backup

import (
	"context"
	"io"
	"os"
	"sync"

	"github.com/requorum/requorum/internal/dbfile"
)

// spoolFile is a growing spool file with one writer and any number of readers. The writer never waits for a reader.
type spoolFile struct {
	file     *os.File
	writer   *dbfile.TrimWriter
	uploaded chan struct{} // closed when a store has the whole file, and its trailer is right

	mu       sync.Mutex
	changed  sync.Cond // readable or complete
	contents io.ReaderAt
	readable int64 // the size of contents
	complete bool
}

// wakeEvery is the number of new bytes after which waiting readers continue: they work in larger pieces than a stream
// arrives in.
const wakeEvery = 1 << 20

// newSpoolFile returns the spoolFile of an empty file. The file is trimmed.
func newSpoolFile(f *os.File) *spoolFile {
	s := &spoolFile{file: f, writer: dbfile.NewTrimWriter(&spoolWriter{file: f}), uploaded: make(chan struct{})}
	s.changed.L = &s.mu
	return s
}

// completeSpoolFile returns a spoolFile for reading an ordinary file.
func completeSpoolFile(f *os.File, size int64) *spoolFile {
	return &spoolFile{file: f, uploaded: make(chan struct{}), contents: f, readable: size, complete: true}
}

// Write appends to the file. Only one goroutine may write.
func (s *spoolFile) Write(p []byte) (int, error) {
	n, err := s.writer.Write(p)
	if s.writer.Layout().Size-s.readable >= wakeEvery { // only the writer changes readable
		s.publish(false)
	}
	return n, err
}

// end completes the file: readers end with io.EOF.
func (s *spoolFile) end() error {
	if err := s.writer.Close(); err != nil {
		return err
	}
	s.publish(true)
	return nil
}

// publish lets readers continue with all that has reached the file.
func (s *spoolFile) publish(complete bool) {
	layout := s.writer.Layout()
	s.mu.Lock()
	s.contents, s.readable, s.complete = dbfile.TrimmedReader{File: s.file, Layout: layout}, layout.Size, complete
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

// checkTrailer hashes the complete file. The upload does that, too, but can be later. The file may have been damaged on
// its way, so this comes before a member or its history is blamed for the contents.
func (s *spoolFile) checkTrailer() error {
	sum := dbfile.NewSum()
	if _, err := io.Copy(sum, io.NewSectionReader(s.contents, 0, s.readable)); err != nil {
		return err
	}
	return sum.CheckTrailer()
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
	contents, available := s.contents, s.readable-r.offset
	s.mu.Unlock()
	switch {
	case r.ctx.Err() != nil:
		return 0, context.Cause(r.ctx)
	case available == 0:
		return 0, io.EOF
	}
	n, err := contents.ReadAt(p[:min(int64(len(p)), available)], r.offset)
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
