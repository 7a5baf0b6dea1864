package ssh

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/flate"

	"github.com/requorum/requorum/restore/hostapi"
)

// greeting is the first line of an agent's output. A login shell may print something before it, which is skipped.
const greeting = "requorum host agent 1\n"

// A frame is the kind of a message between a coordinator and its agent on a host. A message has a byte for its kind,
// the length of its payload in four bytes (big endian), and the payload.
type frame byte

const (
	frameRequest   frame = 'q' // coordinator: a request, as JSON in the format of deflate
	frameHeartbeat frame = 'b' // coordinator: a heartbeat
	frameOffset    frame = 'o' // coordinator: a part, as JSON; the database follows from its Size on
	frameData      frame = 'd' // both: a packed piece of a database, which is a zstd frame
	frameEnd       frame = 'e' // both: the end of a database
	frameHello     frame = 'h' // agent: its version and platform, as JSON
	framePart      frame = 'p' // agent: the part of the database that it already has, as JSON
	frameResult    frame = 'r' // agent: the result of a request, as JSON
)

const (
	// pieceSize is the largest unpacked size of a piece of a database.
	pieceSize = 1 << 20
	// frameLimit is the largest payload that is accepted. The largest ones in use are plans with many agents.
	frameLimit = 64 << 20
)

// A request has exactly one field that is set.
type request struct {
	Inspect *hostapi.InspectRequest `json:"inspect,omitempty"`
	Apply   *hostapi.ApplyRequest   `json:"apply,omitempty"`
	Stage   *hostapi.StageRequest   `json:"stage,omitempty"`
	Fetch   *hostapi.FetchRequest   `json:"fetch,omitempty"`
}

// String returns the action and the member, for logs.
func (r request) String() string {
	switch {
	case r.Inspect != nil:
		return "inspect " + r.Inspect.Member.Name
	case r.Apply != nil:
		return string(r.Apply.Action) + " " + r.Apply.Member.Name
	case r.Stage != nil:
		return "stage " + r.Stage.Member.Name
	case r.Fetch != nil:
		return "fetch " + r.Fetch.Member.Name
	}
	return "nothing"
}

// A result is what an agent returns for a request.
type result struct {
	State    *hostapi.State     `json:"state,omitempty"`
	Error    string             `json:"error,omitempty"`
	Host     *hostapi.HostError `json:"host,omitempty"`     // if the error is a [hostapi.HostError]
	Missing  bool               `json:"missing,omitempty"`  // the error is [fs.ErrNotExist]
	Canceled bool               `json:"canceled,omitempty"` // the agent had lost its coordinator
}

// hello describes an agent's program.
type hello struct {
	Version string `json:"version"`
	OS      string `json:"os"`
	Arch    string `json:"arch"`
}

// A part is the beginning of a database, which an agent has from an earlier attempt.
type part struct {
	Size     int64  `json:"size"`
	Checksum string `json:"checksum"`
}

// A frameWriter writes frames. It is safe for concurrent use.
type frameWriter struct {
	mu     sync.Mutex
	w      io.Writer
	closed bool
}

// close closes the writer w after the current frame. Later writes return [io.ErrClosedPipe].
func (f *frameWriter) close(w io.Closer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.closed = true
		_ = w.Close() // the other side may be gone
	}
}

func (f *frameWriter) write(kind frame, payload []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return io.ErrClosedPipe
	}
	head := [5]byte{byte(kind)}
	binary.BigEndian.PutUint32(head[1:], uint32(len(payload)))
	if _, err := f.w.Write(head[:]); err != nil || len(payload) == 0 {
		return err
	}
	_, err := f.w.Write(payload)
	return err
}

func (f *frameWriter) writeJSON(kind frame, v any) error {
	payload, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return f.write(kind, payload)
}

// writeRequest writes a request. It is compressed, because a run sends its whole plan after each step.
func (f *frameWriter) writeRequest(req request) error {
	text, err := json.Marshal(req)
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	if err := flate.StatelessDeflate(&packed, text, true, nil); err != nil {
		return err
	}
	return f.write(frameRequest, packed.Bytes())
}

// parseRequest parses the payload that writeRequest has written.
func parseRequest(payload []byte) (req request, err error) {
	text := io.LimitReader(flate.NewReader(bytes.NewReader(payload)), frameLimit)
	err = json.NewDecoder(text).Decode(&req)
	return req, err
}

// readFrame reads one frame and returns its kind and payload. The payload is in buf if that is large enough. At an end
// between two frames readFrame returns io.EOF.
func readFrame(r io.Reader, buf []byte) (frame, []byte, error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:1]); err != nil {
		return 0, nil, err
	}
	if _, err := io.ReadFull(r, head[1:]); err != nil {
		return 0, nil, asUnexpectedEOF(err)
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > frameLimit {
		return 0, nil, fmt.Errorf("a message of %d bytes: the other side does not speak requorum", n)
	}
	if int(n) > cap(buf) {
		buf = make([]byte, n)
	}
	buf = buf[:n]
	_, err := io.ReadFull(r, buf)
	return frame(head[0]), buf, asUnexpectedEOF(err)
}

// asUnexpectedEOF returns io.ErrUnexpectedEOF for io.EOF, and other errors unchanged.
func asUnexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
