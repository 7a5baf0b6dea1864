package seal

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// frameSize is the size of the data in each zstd frame, except the last one. Frames are independent, so that several
// processors can decompress them. They are large enough to cost less than 0.1 % of the compression.
//
// The last frame is always shorter, and may be empty. So data that was cut off between two frames is recognized.
// Earlier versions wrote a single frame. Its header contains no size, or one of at most 2 MiB. Therefore frameSize must
// not change.
const frameSize = 3 << 20

// frame is a frame that a goroutine compresses or decompresses.
type frame struct {
	in, out []byte
	err     error
	done    chan struct{}
}

// frameQueue contains the frames in progress, oldest first.
type frameQueue struct {
	running []*frame
	spare   []*frame // their buffers are used again
}

// next returns an empty frame.
func (q *frameQueue) next() *frame {
	if n := len(q.spare); n > 0 {
		f := q.spare[n-1]
		q.spare = q.spare[:n-1]
		f.in, f.out = f.in[:0], f.out[:0]
		return f
	}
	return &frame{}
}

// start calls work for f in a goroutine.
func (q *frameQueue) start(f *frame, work func(in, out []byte) ([]byte, error)) {
	f.done = make(chan struct{})
	q.running = append(q.running, f)
	go func() {
		defer close(f.done)
		f.out, f.err = work(f.in, f.out)
	}()
}

// wait waits for the oldest frame and removes it from the queue.
func (q *frameQueue) wait() *frame {
	f := q.running[0]
	q.running = append(q.running[:0], q.running[1:]...)
	<-f.done
	return f
}

// compressor writes data as zstd frames. Several goroutines compress, and the caller writes.
type compressor struct {
	w       io.Writer
	encoder *zstd.Encoder
	queue   frameQueue
	filling *frame
	err     error
}

func newCompressor(w io.Writer) (*compressor, error) {
	// A backup from a fast disk is limited by the processor, and compression is most of its work. No other setting of
	// this encoder is notably faster, and without entropy coding the larger output costs more to hash, encrypt and
	// send.
	encoder, err := zstd.NewWriter(nil,
		zstd.WithWindowSize(windowSize), // first: otherwise the level halves the blocks, which is slower both ways
		zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithEncoderConcurrency(workers),
		zstd.WithAllLitEntropyCompression(true),
		zstd.WithZeroFrames(true))
	if err != nil {
		return nil, fmt.Errorf("compress: %w", err)
	}
	c := &compressor{w: w, encoder: encoder}
	c.filling = c.queue.next()
	return c, nil
}

func (c *compressor) Write(p []byte) (int, error) {
	n, err := c.ReadFrom(bytes.NewReader(p))
	return int(n), err
}

// readSize is the number of bytes in one read. They fit into the processor's cache, for a reader that hashes them.
const readSize = 256 << 10

// ReadFrom implements [io.ReaderFrom]. It reads directly into the frames.
func (c *compressor) ReadFrom(r io.Reader) (total int64, err error) {
	for err == nil && c.err == nil {
		f := c.filling
		start, n := len(f.in), min(readSize, frameSize-len(f.in))
		f.in = slices.Grow(f.in, n)
		n, err = r.Read(f.in[start : start+n])
		f.in, total = f.in[:start+n], total+int64(n)
		if len(f.in) == frameSize {
			c.compress()
		}
	}
	if err == io.EOF {
		err = nil
	}
	return total, cmp.Or(err, c.err)
}

// compress starts to compress the current frame. If all workers are busy, it first writes the oldest frame.
func (c *compressor) compress() {
	if len(c.queue.running) == workers {
		c.flush()
	}
	c.queue.start(c.filling, func(in, out []byte) ([]byte, error) { return c.encoder.EncodeAll(in, out), nil })
	c.filling = c.queue.next()
}

// flush writes the oldest frame.
func (c *compressor) flush() {
	f := c.queue.wait()
	if c.err == nil {
		_, c.err = c.w.Write(f.out)
	}
	c.queue.spare = append(c.queue.spare, f)
}

// Close writes the remaining frames, but does not close w. After it, no goroutine is running.
func (c *compressor) Close() error {
	if c.err == nil {
		c.compress()
	}
	for len(c.queue.running) > 0 {
		c.flush()
	}
	return c.err
}

// decompressor reads frames of a compressor. Several goroutines decompress, and the caller reads.
// zstd.WithDecodeFramesConcurrently is as fast, but accepts data that was cut off between two frames.
type decompressor struct {
	r       *bufio.Reader
	decoder *zstd.Decoder
	workers int
	queue   frameQueue
	current *frame
	unread  []byte // of the current frame
	last    bool   // the last frame was read from r
	err     error  // of r
}

// isFramed reports whether data begins with a frame that a compressor may have written.
func isFramed(r *bufio.Reader) bool {
	var header zstd.Header
	head, _ := r.Peek(zstd.HeaderMaxSize) // a short frame may end before
	return header.Decode(head) == nil && header.HasFCS && header.FrameContentSize <= frameSize
}

func newDecompressor(r *bufio.Reader, workers int) (*decompressor, error) {
	decoder, err := zstd.NewReader(nil,
		zstd.WithDecoderConcurrency(workers),
		zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxMemory(frameSize),
		zstd.WithDecoderMaxWindow(maxWindowSize))
	if err != nil {
		return nil, err
	}
	return &decompressor{r: r, decoder: decoder, workers: workers}, nil
}

func (d *decompressor) Read(p []byte) (int, error) {
	for len(d.unread) == 0 {
		if err := d.next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, d.unread)
	d.unread = d.unread[n:]
	return n, nil
}

// WriteTo implements [io.WriterTo]. It passes on each frame without copying it. Meanwhile, the next frames are
// decompressed.
func (d *decompressor) WriteTo(w io.Writer) (written int64, err error) {
	for {
		n, err := w.Write(d.unread)
		d.unread, written = d.unread[n:], written+int64(n)
		if err != nil {
			return written, err
		}
		if err := d.next(); err == io.EOF {
			return written, nil
		} else if err != nil {
			return written, err
		}
	}
}

// next waits for the next frame, which becomes current.
func (d *decompressor) next() error {
	if d.current != nil {
		d.queue.spare = append(d.queue.spare, d.current)
		d.current = nil
	}
	for !d.last && d.err == nil && len(d.queue.running) <= d.workers { // one more, so that no worker waits for the caller
		d.decompress()
	}
	if len(d.queue.running) == 0 {
		if d.err == nil {
			return io.EOF
		}
		return d.err
	}
	d.current = d.queue.wait()
	if d.current.err != nil {
		d.last, d.err = true, d.current.err
		return d.err
	}
	d.unread = d.current.out
	return nil
}

// decompress reads the next frame and starts to decompress it.
func (d *decompressor) decompress() {
	f := d.queue.next()
	var size uint64
	if f.in, size, d.err = readFrame(d.r, f.in); d.err != nil {
		return
	}
	if size < frameSize {
		d.last = true
		if _, err := d.r.ReadByte(); err == nil {
			d.err = errors.New("there is more data after the last frame")
		} else if err != io.EOF {
			d.err = err
		}
	}
	d.queue.start(f, d.decoder.DecodeAll)
}

// Close waits until no goroutine is running.
func (d *decompressor) Close() {
	for len(d.queue.running) > 0 {
		d.queue.wait()
	}
	d.decoder.Close()
}

// readFrame appends the next zstd frame to b, without decompressing it. size is the size of its contents according to
// its header. The format is that of RFC 8878, section 3.1.1.
func readFrame(r *bufio.Reader, b []byte) (frame []byte, size uint64, err error) {
	head, err := r.Peek(zstd.HeaderMaxSize)
	if len(head) == 0 {
		return b, 0, fmt.Errorf("the last frame is missing: %w", noEOF(err))
	}
	var header zstd.Header
	if err := header.Decode(head); err != nil {
		return b, 0, err
	}
	if !header.HasFCS || header.FrameContentSize > frameSize {
		return b, 0, errors.New("a frame has an unexpected size")
	}
	if b, err = appendFrom(r, b, header.HeaderSize); err != nil {
		return b, 0, err
	}
	for last := false; !last; {
		if b, err = appendFrom(r, b, 3); err != nil {
			return b, 0, err
		}
		// The block's header has one bit that marks the last block, two for the type, and 21 for the size.
		block := binary.LittleEndian.Uint32(append(b[len(b)-3:len(b):len(b)], 0))
		last = block&1 == 1
		length := int(block >> 3)
		if block>>1&3 == 1 { // one byte that is repeated
			length = 1
		}
		if len(b)+length > 2*frameSize {
			return b, 0, errors.New("a frame is longer than its contents")
		}
		if b, err = appendFrom(r, b, length); err != nil {
			return b, 0, err
		}
	}
	if header.HasCheckSum {
		b, err = appendFrom(r, b, 4)
	}
	return b, header.FrameContentSize, err
}

// appendFrom appends the next n bytes of r to b.
func appendFrom(r io.Reader, b []byte, n int) ([]byte, error) {
	start := len(b)
	b = append(b, make([]byte, n)...)
	_, err := io.ReadFull(r, b[start:])
	return b, noEOF(err)
}

// noEOF returns err, or io.ErrUnexpectedEOF if it is io.EOF.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
