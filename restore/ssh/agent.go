package ssh

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"runtime"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore/hostapi"
)

const (
	// heartbeatInterval is the time between two heartbeats of a coordinator.
	heartbeatInterval = 5 * time.Second
	// heartbeatTimeout is how long an agent continues to work without data from its coordinator. It is far below
	// [hostapi.StaleAfter], so that no other coordinator can take over the run while the agent works.
	heartbeatTimeout = 25 * time.Second
)

// errNoHeartbeat is the cause with which an agent cancels its work when it has lost its coordinator.
var errNoHeartbeat = errors.New("the coordinator is not heard any more")

// serveAgent runs an agent, which is the other end of [AgentHost]: it reads a coordinator's requests from in, executes
// them on host one after another, and writes the results to out. When in ends or no heartbeat arrives, Serve cancels
// the current request and returns. An end of in between two frames is not an error.
//
// Serve returns an error if the connection to the coordinator fails. The coordinator gets the error of a request.
func serveAgent(ctx context.Context, in io.Reader, out io.Writer, host hostapi.Host, version string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	a := &agent{host: host, out: &frameWriter{w: out}, jobs: make(chan *job), heartbeats: make(chan struct{}, 1)}
	if err := greet(a.out, version); err != nil {
		return err
	}
	in = progress.Watch(in, func(int) { a.noteHeartbeat() }) // on a slow link, one frame can take minutes

	go func() { cancel(a.readRequests(ctx, bufio.NewReaderSize(in, 256<<10))) }() // returns when in or the process ends
	go watchHeartbeats(ctx, a.heartbeats, cancel)
	for {
		select {
		case j := <-a.jobs:
			err := a.out.writeJSON(frameResult, a.execute(ctx, j))
			close(j.done)
			if err != nil {
				return err
			}
		case <-ctx.Done():
			if err := context.Cause(ctx); !errors.Is(err, io.EOF) {
				return err
			}
			return nil
		}
	}
}

// greet writes the beginning of an agent's output.
func greet(out *frameWriter, version string) error {
	if _, err := io.WriteString(out.w, "\n"+greeting); err != nil {
		return err
	}
	return out.writeJSON(frameHello, hello{Version: version, OS: runtime.GOOS, Arch: runtime.GOARCH})
}

// attend is the other end of [Link.Keep]. It returns when the coordinator is gone.
func attend(ctx context.Context, in io.Reader, out io.Writer, version string) error {
	if err := greet(&frameWriter{w: out}, version); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	heartbeats := make(chan struct{}, 1)
	go watchHeartbeats(ctx, heartbeats, cancel)
	go func() {
		for {
			if _, _, err := readFrame(in, nil); err != nil {
				cancel(err)
				return
			}
			select {
			case heartbeats <- struct{}{}:
			default:
			}
		}
	}()
	<-ctx.Done()
	return nil
}

// watchHeartbeats calls cancel when no heartbeat arrives for heartbeatTimeout.
func watchHeartbeats(ctx context.Context, heartbeats <-chan struct{}, cancel context.CancelCauseFunc) {
	timer := time.NewTimer(heartbeatTimeout)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-heartbeats:
			timer.Reset(heartbeatTimeout)
		case <-timer.C:
			cancel(fmt.Errorf("%w: nothing for %s", errNoHeartbeat, heartbeatTimeout))
			return
		}
	}
}

// An agent executes the requests of one coordinator.
type agent struct {
	host       hostapi.Host
	out        *frameWriter
	jobs       chan *job
	heartbeats chan struct{}
}

// A job is one request with the frames that follow it.
type job struct {
	request
	data   chan []byte   // packed pieces of the database; closed at its end
	offset chan part     // Size is the offset at which the coordinator continues the database
	done   chan struct{} // closed when the request has ended
}

// noteHeartbeat restarts the timer of watchHeartbeats.
func (a *agent) noteHeartbeat() {
	select {
	case a.heartbeats <- struct{}{}:
	default:
	}
}

// readRequests passes the coordinator's frames to the jobs until in ends. It always returns an error.
func (a *agent) readRequests(ctx context.Context, in io.Reader) error {
	var j *job
	ended := true
	for {
		kind, payload, err := readFrame(in, nil)
		if err != nil {
			return fmt.Errorf("%w: %w", errNoHeartbeat, err)
		}
		switch kind {
		case frameHeartbeat:
		case frameRequest:
			j, ended = &job{data: make(chan []byte), offset: make(chan part, 1), done: make(chan struct{})}, false
			if j.request, err = parseRequest(payload); err != nil {
				return fmt.Errorf("read the request: %w", err)
			}
			select {
			case a.jobs <- j:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		case frameOffset:
			var p part
			if err := json.Unmarshal(payload, &p); err != nil || j == nil {
				return fmt.Errorf("read where the database continues: %w", err)
			}
			select {
			case j.offset <- p:
			default:
				return errors.New("a second offset for one database")
			}
		case frameData, frameEnd:
			if ended {
				return errors.New("data after the end")
			}
			if ended = kind == frameEnd; ended {
				close(j.data)
				continue
			}
			if err := a.passPiece(ctx, j, payload); err != nil {
				return err
			}
		default:
			return fmt.Errorf("an unknown message %q", kind)
		}
	}
}

// passPiece waits until the job takes the piece or has ended. The wait counts as heartbeats, because no other frame is
// read meanwhile.
func (a *agent) passPiece(ctx context.Context, j *job, piece []byte) error {
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	for {
		select {
		case j.data <- piece:
			return nil
		case <-j.done:
			return nil
		case <-ticker.C:
			a.noteHeartbeat()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// execute executes one request and returns its result.
func (a *agent) execute(ctx context.Context, req *job) result {
	var r result
	err := func() error {
		switch {
		case req.Inspect != nil:
			state, err := a.host.Inspect(ctx, *req.Inspect)
			r.State = &state
			return err
		case req.Apply != nil:
			return a.host.Apply(ctx, *req.Apply)
		case req.Stage != nil:
			t := &transfer{job: req, out: a.out, ctx: ctx}
			defer t.close()
			return a.host.Stage(ctx, *req.Stage, t)
		case req.Fetch != nil:
			return a.sendDatabase(ctx, *req.Fetch)
		}
		return errors.New("an empty request: it is of another version of requorum")
	}()
	if err != nil {
		r.State, r.Error, r.Missing = nil, err.Error(), errors.Is(err, fs.ErrNotExist)
		r.Canceled = errors.Is(err, errNoHeartbeat) || errors.Is(context.Cause(ctx), errNoHeartbeat)
		if h, ok := errors.AsType[*hostapi.HostError](err); ok {
			r.Host = h
		}
	}
	return r
}

// sendDatabase sends the database that the request names, in packed pieces.
func (a *agent) sendDatabase(ctx context.Context, req hostapi.FetchRequest) error {
	p, err := newPacker(func(piece []byte) error { return a.out.write(frameData, piece) })
	if err != nil {
		return err
	}
	defer p.encoder.Close()
	if err := a.host.Fetch(ctx, req, p); err != nil {
		return err
	}
	if err := p.flush(); err != nil {
		return err
	}
	return a.out.write(frameEnd, nil)
}

// A packer is an [io.Writer] that cuts a database into pieces, packs (compresses) each of them and sends it.
type packer struct {
	encoder *zstd.Encoder
	send    func(piece []byte) error
	buf     []byte
	packed  []byte
}

func newPacker(send func([]byte) error) (*packer, error) {
	encoder, err := newEncoder()
	return &packer{encoder: encoder, send: send, buf: make([]byte, 0, pieceSize)}, err
}

func (p *packer) Write(b []byte) (int, error) {
	n := len(b)
	for len(b) > 0 {
		take := min(len(b), pieceSize-len(p.buf))
		p.buf, b = append(p.buf, b[:take]...), b[take:]
		if len(p.buf) == pieceSize {
			if err := p.flush(); err != nil {
				return n - len(b), err
			}
		}
	}
	return n, nil
}

// flush sends the last, shorter piece.
func (p *packer) flush() error {
	if len(p.buf) == 0 {
		return nil
	}
	p.packed = p.encoder.EncodeAll(p.buf, p.packed[:0])
	p.buf = p.buf[:0]
	return p.send(p.packed)
}

// A transfer reads the database of a stage request while it arrives.
type transfer struct {
	job     *job
	out     *frameWriter
	ctx     context.Context // of the request, because Read has no context parameter
	decoder *zstd.Decoder
	buf     []byte // the last unpacked piece
	unread  []byte // the part of buf that Read has not returned yet
	resumed bool
}

var _ hostapi.Transfer = (*transfer)(nil)

// Resume implements [hostapi.Transfer].
func (t *transfer) Resume(size int64, sum string) (int64, error) {
	t.resumed = true
	if err := t.out.writeJSON(framePart, part{Size: size, Checksum: sum}); err != nil {
		return 0, err
	}
	select {
	case p := <-t.job.offset:
		return p.Size, nil
	case <-t.ctx.Done():
		return 0, context.Cause(t.ctx)
	}
}

// Read implements [io.Reader].
func (t *transfer) Read(b []byte) (int, error) {
	if !t.resumed {
		if _, err := t.Resume(0, ""); err != nil {
			return 0, err
		}
	}
	if len(t.unread) == 0 {
		select {
		case piece, more := <-t.job.data:
			if !more {
				return 0, io.EOF
			}
			if err := t.unpack(piece); err != nil {
				return 0, err
			}
		case <-t.ctx.Done():
			return 0, context.Cause(t.ctx)
		}
	}
	n := copy(b, t.unread)
	t.unread = t.unread[n:]
	return n, nil
}

// unpack stores an unpacked piece in buf.
func (t *transfer) unpack(piece []byte) (err error) {
	if t.decoder == nil {
		if t.decoder, err = newDecoder(); err != nil {
			return err
		}
	}
	if t.buf, err = t.decoder.DecodeAll(piece, t.buf[:0]); err != nil {
		return fmt.Errorf("unpack the database: %w", err)
	}
	t.unread = t.buf
	return nil
}

func (t *transfer) close() {
	if t.decoder != nil {
		t.decoder.Close()
	}
}

// newEncoder returns the fastest encoder, which works on the calling goroutine.
func newEncoder() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(pieceSize))
}

// newDecoder returns a decoder for pieces. It rejects larger data.
func newDecoder() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(4*pieceSize))
}
