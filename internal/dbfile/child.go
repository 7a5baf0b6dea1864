package dbfile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/process"
)

// The child process gets the database as file descriptor 3 and a request as JSON on its standard input. It replies with
// messages as JSON on its standard output. It never writes to the file.
const (
	childVariable = "REQUORUM_CHILD"
	childRole     = "dbfile-check"

	// Before it reads anything, the child writes the value of greetVariable. A parent of an earlier version, whose
	// program file was replaced while it runs, expects no greeting and does not set the variable.
	greetVariable = "REQUORUM_GREETING"
	greeting      = "requorum dbfile"

	progressInterval = 100 * time.Millisecond
	defaultStall     = time.Minute
	rowsPerMessage   = 256
	bytesPerMessage  = 64 << 10
)

// childMessage is a part of the reply. The last message contains the report or the failure.
type childMessage struct {
	Stage string `json:"stage,omitempty"`
	Done  int64  `json:"done,omitempty"`

	Keys   []*mvccpb.KeyValue `json:"keys,omitempty"`
	Leases []lease            `json:"leases,omitempty"`
	Live   []byte             `json:"live,omitempty"` // a part of rowMarks.bits

	Report    *Report            `json:"report,omitempty"`
	Truncated bool               `json:"truncated,omitempty"` // the Truncated field of the Index
	Encrypted []*mvccpb.KeyValue `json:",omitempty"`
	Failure   *failure           `json:"failure,omitempty"`
}

type failure struct{ Stage, Text string }

// CheckInChild checks the database file f from its beginning: the sha256 trailer, every page, every reference between
// pages, and every row. f can be unlinked, and its offset does not matter. It stays open and unchanged.
//
// If the file fails the check or crashes the child process, the error is a *CheckError. Any other error means nothing
// for the file, for example if someone killed the child or if it made no progress. When ctx ends, the child is killed.
//
// The child maps the file, unless it is trimmed. Its other memory is a few batches of decoded rows, the Index, and at
// most 14 MiB per million keys that were changed or deleted according to the history in the file.
// BenchmarkCheckInChild measures it.
func CheckInChild(ctx context.Context, f *os.File, o CheckOptions) (Report, error) {
	if o.Trimmed != nil && !o.Unhashed {
		return Report{}, errors.New("check database file: the caller must hash a trimmed file")
	}
	r, err := checkAs(ctx, childRole, f, o)
	var checkErr *CheckError
	if err != nil && !errors.As(err, &checkErr) {
		err = fmt.Errorf("check database file: %w", err)
	}
	return r, err
}

// checkAs does the work of CheckInChild with a child process in the given role.
func checkAs(ctx context.Context, role string, f *os.File, o CheckOptions) (Report, error) {
	total, err := o.Size(f)
	if err != nil {
		return Report{}, err
	}
	reply := childReply{options: o, total: total}
	request := request{
		Select: o.Select, TrailerRequired: o.TrailerRequired, Unhashed: o.Unhashed, Revision: o.Revision,
		Trimmed: o.Trimmed,
	}
	if o.Follows != nil {
		request.Earlier, request.EarlierCensus = HashKV(o.Follows.HashKV), o.Follows.Census
	}
	err = runChild(ctx, childProcess{
		role: role, files: []*os.File{f}, request: request, stall: o.Stall,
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
	index := &Index{sel: c.options.Select, leases: LeaseTable{}}
	for d := json.NewDecoder(r); ; {
		var m childMessage
		if err := d.Decode(&m); err != nil {
			return err
		}
		switch {
		case m.Failure != nil:
			return &CheckError{Stage: m.Failure.Stage, Err: errors.New(m.Failure.Text)}
		case m.Report != nil:
			index.revision, index.truncated, index.encrypted = m.Report.Revision, m.Truncated, m.Encrypted
			index.live.n, index.count = m.Report.Rows, m.Report.Keys
			m.Report.Index = index
			c.report = m.Report
			c.setDone(c.total)
			return nil
		case len(m.Keys)+len(m.Leases)+len(m.Live) > 0:
			index.keys, index.live.bits = append(index.keys, m.Keys...), append(index.live.bits, m.Live...)
			for _, l := range m.Leases {
				index.leases[l.ID] = l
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

// RunChild must be the first statement of main, and of TestMain, in every program that calls CheckInChild, ReadState or
// ReadHistory. In the child process, it does the work and ends the process. In other processes, it returns immediately.
func RunChild() {
	work := map[string]func(f *os.File, in io.Reader, out io.Writer) error{
		childRole: serve, historyRole: serveHistory, countsRole: serveCounts,
	}
	run := work[os.Getenv(childVariable)]
	if run == nil {
		isMainReady.Store(true)
		return
	}
	process.LeaveSignals()
	greet()
	// Frequent garbage collections keep the heap small. They are cheap, because nearly everything stays in use. From
	// the start on, they would double the cost of checking a small file.
	time.AfterFunc(progressInterval, func() { debug.SetGCPercent(20) })
	if err := run(os.NewFile(3, "database"), os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// isMainReady records that RunChild was called, and so would be called in a child process, too.
var isMainReady atomic.Bool

// CheckMain returns an error unless the program has called RunChild. Its child would run its main a second time.
func CheckMain() error {
	if !isMainReady.Load() {
		return errors.New("main must begin with requorum.RunChild(), of package github.com/requorum/requorum")
	}
	return nil
}

func greet() { fmt.Fprint(os.Stdout, os.Getenv(greetVariable)) }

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
			_ = reply.Encode(childMessage{Stage: *c.stage.Load(), Done: c.progress()})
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
		return reply.Encode(childMessage{Failure: &failure{Stage: checkErr.Stage, Text: checkErr.Err.Error()}})
	}
	for keys := range slices.Chunk(report.Index.keys, rowsPerMessage) {
		if err := reply.Encode(childMessage{Keys: keys}); err != nil {
			return err
		}
	}
	for chunk := range slices.Chunk(leases, rowsPerMessage) {
		if err := reply.Encode(childMessage{Leases: chunk}); err != nil {
			return err
		}
	}
	for chunk := range slices.Chunk(report.Index.live.bits, bytesPerMessage) {
		if err := reply.Encode(childMessage{Live: chunk}); err != nil {
			return err
		}
	}
	last := childMessage{Report: &report, Truncated: report.Index.truncated, Encrypted: report.Index.encrypted}
	report.Index = nil
	return reply.Encode(last)
}
