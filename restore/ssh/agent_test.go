package ssh

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
)

// waitingHost is a host whose Apply returns when its context ends.
type waitingHost struct {
	hostapi.Host
	started chan struct{}
	ended   chan error
}

func (h waitingHost) Apply(ctx context.Context, _ hostapi.ApplyRequest) error {
	close(h.started)
	<-ctx.Done()
	h.ended <- context.Cause(ctx)
	return context.Cause(ctx)
}

// TestLostCoordinator shows that an agent cancels a request when no heartbeat arrives or its input ends, but not
// before.
func TestLostCoordinator(t *testing.T) {
	for name, loseCoordinator := range map[string]func(in *io.PipeWriter){
		"no heartbeat": func(*io.PipeWriter) {},
		"end of input": func(in *io.PipeWriter) { in.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, in := io.Pipe()
				host := waitingHost{started: make(chan struct{}), ended: make(chan error, 1)}
				served := make(chan error, 1)
				go func() { served <- serveAgent(t.Context(), r, io.Discard, host, "test") }()
				f := &frameWriter{w: in}
				if err := f.writeRequest(request{Apply: &hostapi.ApplyRequest{Action: hostapi.ActStop}}); err != nil {
					t.Fatal(err)
				}
				<-host.started
				for range 10 { // for longer than heartbeatTimeout
					time.Sleep(heartbeatInterval)
					if err := f.write(frameHeartbeat, nil); err != nil {
						t.Fatal(err)
					}
				}
				select {
				case err := <-host.ended:
					t.Fatalf("the request was cancelled in spite of heartbeats: %v", err)
				default:
				}
				begun := time.Now()
				loseCoordinator(in)
				if err := <-host.ended; !errors.Is(err, errNoHeartbeat) {
					t.Errorf("the request ended with %v, not with %v", err, errNoHeartbeat)
				}
				if took := time.Since(begun); took > heartbeatTimeout {
					t.Errorf("the request was cancelled only after %s", took)
				}
				<-served
				in.Close()
				synctest.Wait()
			})
		})
	}
}

// TestSlowFrame shows that an agent waits for a frame as long as its bytes arrive.
func TestSlowFrame(t *testing.T) {
	var slow bytes.Buffer
	if err := (&frameWriter{w: &slow}).write(frameHeartbeat, make([]byte, 20)); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		r, in := io.Pipe()
		go func() {
			defer in.Close()
			for slow.Len() > 0 {
				time.Sleep(heartbeatInterval)
				_, _ = in.Write(slow.Next(1))
			}
		}()
		if err := serveAgent(t.Context(), r, io.Discard, nil, "test"); err != nil {
			t.Error(err)
		}
	})
}

func FuzzFrame(f *testing.F) {
	var b bytes.Buffer
	w := &frameWriter{w: &b}
	if err := errors.Join(w.write(frameHeartbeat, nil), w.write(frameData, []byte("piece"))); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Add([]byte{'d', 0xff, 0xff, 0xff, 0xff})
	f.Add([]byte{'d', 0, 0, 0, 9, 1})
	f.Fuzz(func(t *testing.T, in []byte) {
		r := bytes.NewReader(in)
		read := 0
		for {
			_, payload, err := readFrame(r, nil)
			if err != nil {
				if errors.Is(err, io.EOF) && read != len(in) {
					t.Fatalf("io.EOF after %d of %d bytes, in the middle of a frame", read, len(in))
				}
				return
			}
			if read += 5 + len(payload); read > len(in) {
				t.Fatalf("%d bytes were read of %d", read, len(in))
			}
		}
	})
}
