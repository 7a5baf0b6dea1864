package dbfile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/child"
)

// The child process gets the database as file descriptor 3 and a request as JSON on its standard input. It replies with
// messages as JSON on its standard output. It never writes to the file.
const (
	childVariable = "REQUORUM_CHILD"
	childRole     = "dbfile-check"

	progressInterval = 100 * time.Millisecond
	defaultStall     = time.Minute
	rowsPerMessage   = 256
	bytesPerMessage  = 64 << 10
)

// message is a part of the reply. The last message contains the report or the failure.
type message struct {
	Stage string `json:"stage,omitempty"`
	Done  int64  `json:"done,omitempty"`

	Keys   []*mvccpb.KeyValue `json:"keys,omitempty"`
	Leases []lease            `json:"leases,omitempty"`
	Live   []byte             `json:"live,omitempty"` // a part of rowMarks.bits

	Report    *Report  `json:"report,omitempty"`
	Truncated bool     `json:"truncated,omitempty"` // the Truncated field of the Index
	Failure   *failure `json:"failure,omitempty"`
}

type failure struct{ Stage, Text string }

// CheckInChild checks the database file f from its beginning: the sha256 trailer, every page, every reference between
// pages, and every row. f can be unlinked, and its offset does not matter. It stays open and unchanged.
//
// If the file fails the check or crashes the child process, the error is a *CheckError. Any other error means nothing
// for the file, for example if someone killed the child or if it made no progress. When ctx ends, the child is killed.
//
// The child maps the file. Its other memory is 7 MiB, the Index, and at most 14 MiB per million keys that were changed
// or deleted according to the history in the file.
//
// BenchmarkCheckInChild on two busy cores, with the file in the page cache:
//
//	2.5 GB, 2 kB values                                   2.7 s   4 MiB
//	1.4 GB, 256-byte values, 3.3 million keys             3.8 s   4 MiB
//	1.4 GB, 256-byte values, 1.65 million keys, changed   6.1 s  36 MiB
func CheckInChild(ctx context.Context, f *os.File, o CheckOptions) (Report, error) {
	var fillErr error
	if fill := o.Fill; fill != nil {
		o.Fill = func() error {
			fillErr = fill()
			return fillErr
		}
	}
	r, err := checkAs(ctx, childRole, f, o)
	if fillErr != nil {
		return r, fillErr
	}
	var checkErr *CheckError
	if err != nil && !errors.As(err, &checkErr) {
		err = fmt.Errorf("check database file: %w", err)
	}
	return r, err
}

var errStalled = errors.New("no progress")

// checkAs does the work of CheckInChild with a child process in the given role.
func checkAs(ctx context.Context, role string, f *os.File, o CheckOptions) (Report, error) {
	reply := childReply{options: o}
	request := request{Select: o.Select, TrailerRequired: o.TrailerRequired, Unhashed: o.Unhashed, Revision: o.Revision}
	err := runChild(ctx, childProcess{
		role: role, files: []*os.File{f}, request: request, stall: o.Stall,
		prepare: func() error {
			if o.Fill != nil {
				if err := o.Fill(); err != nil {
					return err
				}
			}
			info, err := f.Stat()
			if err == nil {
				reply.total = info.Size()
			}
			return err
		},
		read: func(r io.Reader, w *watchdog) error {
			reply.onProgress = w.reset
			return reply.read(r)
		},
		stage: func() string { return reply.stage },
	})
	if err != nil {
		return Report{}, err
	}
	return *reply.report, nil
}

// childProcess describes a child process that reads a database file.
type childProcess struct {
	role    string
	files   []*os.File    // from descriptor 3 on
	request any           // is sent as JSON
	stall   time.Duration // see CheckOptions.Stall

	// prepare is called while the process starts. The process gets its request afterwards, unless prepare fails.
	prepare func() error // nil does nothing
	// read reads the reply. It returns nil after the last message. It has to reset the watchdog when the child makes
	// progress.
	read  func(io.Reader, *watchdog) error
	stage func() string // returns what the child did last
}

// watchdog kills a child process that makes no progress.
type watchdog struct {
	timer *time.Timer
	stall time.Duration
}

func (w *watchdog) reset() { w.timer.Reset(w.stall) }

// pause stops the watchdog until the next reset, while the child waits for this process.
func (w *watchdog) pause() { w.timer.Stop() }

// runChild runs a child process until it has replied. The error is that of p.read, or explains why the reply is
// incomplete. It is a *CheckError if the file can be the reason.
func runChild(ctx context.Context, p childProcess) error {
	if value := os.Getenv(childVariable); value != "" {
		return fmt.Errorf("this is a child process already (%s=%s): main must begin with dbfile.RunChild",
			childVariable, value)
	}
	requestJSON, err := json.Marshal(p.request)
	if err != nil {
		return err
	}
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	if p.stall == 0 {
		p.stall = defaultStall
	}
	killable, kill := context.WithCancelCause(ctx)
	defer kill(nil)

	cmd := exec.CommandContext(killable, exe)
	cmd.Args = []string{"requorum-" + p.role}
	// Frequent garbage collections keep the heap small. They are cheap, because nearly everything stays in use.
	cmd.Env = append(os.Environ(), childVariable+"="+p.role, "GOGC=20")
	cmd.ExtraFiles = p.files
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	var stderr stderrHead
	cmd.Stderr = &stderr
	messages, stdout, err := os.Pipe()
	if err != nil {
		return err
	}
	defer messages.Close()
	cmd.Stdout = stdout
	ended := make(chan struct{})
	err = child.Start(cmd, func(error) { close(ended) }) // the result is also in cmd.ProcessState
	if err := errors.Join(err, stdout.Close()); err != nil {
		return fmt.Errorf("start a child process: %w", err)
	}
	if p.prepare != nil {
		if err := p.prepare(); err != nil {
			kill(nil)
			<-ended
			return err
		}
	}
	timer := time.AfterFunc(p.stall, func() { kill(fmt.Errorf("%w for %s, killed", errStalled, p.stall)) })
	defer timer.Stop()
	_, _ = stdin.Write(requestJSON) // if the process has ended, the reason follows from its reply
	_ = stdin.Close()
	err = p.read(messages, &watchdog{timer, p.stall})
	if !errors.Is(err, io.EOF) {
		kill(nil) // after the last message or an invalid one, the child is not needed
	}
	<-ended

	var checkErr *CheckError
	incomplete := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) // otherwise, kill above ended the child
	switch {
	case err == nil, errors.As(err, &checkErr):
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(context.Cause(killable), errStalled):
		return fmt.Errorf("%w, in stage %q", context.Cause(killable), p.stage())
	case incomplete && killedFromOutside(cmd.ProcessState):
		return fmt.Errorf(
			"the checking process was killed from outside in stage %q (%s); the kernel does that when memory runs out",
			p.stage(), cmd.ProcessState)
	case stderr.blamesMachine():
		return fmt.Errorf("the machine did not give the checking process what it needs, in stage %q%s",
			p.stage(), stderr.suffix())
	}
	return &CheckError{Stage: StageCrash, During: p.stage(), Err: fmt.Errorf(
		"the checking process ended (%s) without a verdict: %w%s", cmd.ProcessState, err, stderr.suffix())}
}

// killedFromOutside reports whether a signal ended the process that other processes send, not a fault of the process.
func killedFromOutside(p *os.ProcessState) bool {
	status, ok := p.Sys().(syscall.WaitStatus)
	if !ok || !status.Signaled() {
		return false
	}
	switch status.Signal() {
	case syscall.SIGKILL, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP:
		return true
	}
	return false
}

// childReply collects the messages of the child process.
type childReply struct {
	options    CheckOptions
	total      int64  // size of the file
	onProgress func() // called when the child has made progress

	stage  string
	done   int64
	report *Report
}

// read reads messages until the report or a failure arrives. It returns the failure as a *CheckError.
func (c *childReply) read(r io.Reader) error {
	index := &Index{sel: c.options.Select, leases: make(map[int64]int64)}
	for d := json.NewDecoder(r); ; {
		var m message
		if err := d.Decode(&m); err != nil {
			return err
		}
		switch {
		case m.Failure != nil:
			return &CheckError{Stage: m.Failure.Stage, Err: errors.New(m.Failure.Text)}
		case m.Report != nil:
			index.revision, index.truncated = m.Report.Revision, m.Truncated
			index.live.n, index.count = m.Report.Rows, m.Report.Keys
			m.Report.Index = index
			c.report = m.Report
			c.setDone(c.total)
			return nil
		case len(m.Keys)+len(m.Leases)+len(m.Live) > 0:
			index.keys, index.live.bits = append(index.keys, m.Keys...), append(index.live.bits, m.Live...)
			for _, l := range m.Leases {
				index.leases[l.ID] = l.TTL
			}
			c.onProgress()
		case m.Stage != c.stage || m.Done != c.done:
			c.stage = m.Stage
			c.setDone(m.Done)
			c.onProgress()
		}
	}
}

func (c *childReply) setDone(done int64) {
	c.done = done
	if c.options.Progress != nil {
		c.options.Progress(done, c.total)
	}
}

// stderrHead keeps the beginning of the child's standard error. A Go program that crashes first prints the reason, then
// all stacks.
type stderrHead struct{ b []byte }

func (h *stderrHead) Write(p []byte) (int, error) {
	const maxSize = 400
	h.b = append(h.b, p[:min(len(p), maxSize-len(h.b))]...)
	return len(p), nil
}

// suffix returns the text as the end of an error message, or "" if the child printed nothing.
func (h *stderrHead) suffix() string {
	text, _, _ := strings.Cut(strings.TrimSpace(string(h.b)), "\n\n")
	if text == "" {
		return ""
	}
	return ": " + strings.ReplaceAll(text, "\n", "; ")
}

// blamesMachine reports whether the process ended because the machine lacks threads, memory or files. That means
// nothing for the database file.
func (h *stderrHead) blamesMachine() bool {
	text := strings.ToLower(string(h.b))
	return slices.ContainsFunc([]string{
		"failed to create new os thread", "pthread_create failed", "out of memory", "cannot allocate memory",
		"too many open files", "resource temporarily unavailable",
	}, func(reason string) bool { return strings.Contains(text, reason) })
}

// RunChild must be the first statement of main, and of TestMain, in every program that calls CheckInChild, ReadState or
// ReadHistory. In the child process, it does the work and ends the process. In other processes, it returns immediately.
func RunChild() {
	work := map[string]func(f *os.File, in io.Reader, out io.Writer) error{childRole: serve, historyRole: serveHistory}
	run := work[os.Getenv(childVariable)]
	if run == nil {
		return
	}
	child.LeaveSignals()
	if err := run(os.NewFile(3, "database"), os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serve is the work of the child process: it reads a request, checks f and writes the reply.
func serve(f *os.File, in io.Reader, out io.Writer) error {
	var c checker
	if err := json.NewDecoder(in).Decode(&c.opts); err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	c.setStage(StageOpen)
	reply := json.NewEncoder(out)

	done, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for tick := time.NewTicker(progressInterval); ; {
			// Encode fails only if the parent process has ended. Then this process ends, too.
			_ = reply.Encode(message{Stage: *c.stage.Load(), Done: c.progress()})
			select {
			case <-done:
				return
			case <-tick.C:
			}
		}
	}()
	report, leases, err := c.checkFile(f)
	close(done)
	<-stopped

	if err != nil {
		var checkErr *CheckError
		if !errors.As(err, &checkErr) {
			return err
		}
		return reply.Encode(message{Failure: &failure{Stage: checkErr.Stage, Text: checkErr.Err.Error()}})
	}
	for keys := range slices.Chunk(report.Index.keys, rowsPerMessage) {
		if err := reply.Encode(message{Keys: keys}); err != nil {
			return err
		}
	}
	for chunk := range slices.Chunk(leases, rowsPerMessage) {
		if err := reply.Encode(message{Leases: chunk}); err != nil {
			return err
		}
	}
	for chunk := range slices.Chunk(report.Index.live.bits, bytesPerMessage) {
		if err := reply.Encode(message{Live: chunk}); err != nil {
			return err
		}
	}
	last := message{Report: &report, Truncated: report.Index.truncated}
	report.Index = nil
	return reply.Encode(last)
}
