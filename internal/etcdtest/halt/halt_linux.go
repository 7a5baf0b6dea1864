package halt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// Point halts processes: while it is active, they wait in the kernel when they open a file. It ends with the test, or
// with the process of the test. Then the halted processes continue.
type Point struct {
	group      *os.File
	condition  func() bool
	goroutines sync.WaitGroup

	mu      sync.Mutex // held while condition runs
	arrived bool

	reached  chan struct{} // closed when a process is halted
	refused  chan struct{} // closed by Refuse
	released chan struct{} // closed by Release
	release  sync.Once
}

// When halts every process that opens a file directly in one of dirs, from the moment at which condition returns true.
// Missing directories are created.
//
// condition is called before each file is opened. If the process creates the file, it already exists then, but is
// empty. Files that condition itself opens do not matter. If the kernel does not allow this, the test is skipped.
func When(t testing.TB, dirs []string, condition func() bool) *Point {
	t.Helper()
	need.Root(t)
	fd, err := unix.FanotifyInit(
		unix.FAN_CLASS_CONTENT|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, unix.O_RDONLY|unix.O_LARGEFILE|unix.O_CLOEXEC)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EINVAL) {
		t.Skipf("this system does not allow halting processes: fanotify: %v", err)
	}
	if err != nil {
		t.Fatalf("halt processes: %v", err)
	}
	p := &Point{
		group: os.NewFile(uintptr(fd), "fanotify"), condition: condition,
		reached: make(chan struct{}), refused: make(chan struct{}), released: make(chan struct{}),
	}
	t.Cleanup(p.Release)
	p.goroutines.Go(p.read)
	for _, dir := range dirs {
		if err := os.Mkdir(dir, 0o711); err != nil && !errors.Is(err, os.ErrExist) {
			t.Fatal(err)
		}
		err := unix.FanotifyMark(fd, unix.FAN_MARK_ADD|unix.FAN_MARK_ONLYDIR,
			unix.FAN_OPEN_PERM|unix.FAN_EVENT_ON_CHILD,
			unix.AT_FDCWD, dir)
		if err != nil {
			t.Fatalf("halt processes that open files in %s: %v", dir, err)
		}
	}
	return p
}

// Reached returns a channel that is closed when a process is halted.
func (p *Point) Reached() <-chan struct{} { return p.reached }

// Refuse makes opening the file fail for the halted processes, and for all others until Release. So they cannot do
// their next step.
func (p *Point) Refuse() { close(p.refused) }

// Release lets all processes continue and ends the point. It can be called several times.
func (p *Point) Release() {
	p.release.Do(func() {
		close(p.released)
		_ = p.group.Close() // the kernel lets waiting processes continue
		p.goroutines.Wait()
	})
}

// read reads the requests of the kernel until the point ends. It must not open files or wait for processes that do.
func (p *Point) read() {
	buf := make([]byte, 4096)
	for {
		n, err := p.group.Read(buf)
		if err != nil {
			return // Release
		}
		for events := bytes.NewReader(buf[:n]); events.Len() > 0; {
			var e unix.FanotifyEventMetadata
			if err := binary.Read(events, binary.NativeEndian, &e); err != nil {
				panic(fmt.Sprintf("a request of the kernel is incomplete: %v", err)) // cannot happen
			}
			if int(e.Pid) == os.Getpid() {
				p.answer(e.Fd, unix.FAN_ALLOW)
				continue
			}
			p.goroutines.Go(func() { p.answer(e.Fd, p.decide()) })
		}
	}
}

// decide returns the answer for the kernel. If the moment has come, it waits for Release or Refuse.
func (p *Point) decide() (answer uint32) {
	if !p.hasArrived() {
		return unix.FAN_ALLOW
	}
	select {
	case <-p.released:
		return unix.FAN_ALLOW
	case <-p.refused:
		return unix.FAN_DENY
	}
}

// hasArrived reports whether the moment has come.
func (p *Point) hasArrived() bool {
	select {
	case <-p.released:
		return false
	default:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.arrived && p.condition() {
		p.arrived = true
		close(p.reached)
	}
	return p.arrived
}

// answer sends an answer to the kernel. After the end of the point, the answer has no effect.
func (p *Point) answer(fd int32, response uint32) {
	var b bytes.Buffer
	_ = binary.Write(&b, binary.NativeEndian, unix.FanotifyResponse{Fd: fd, Response: response})
	_, _ = p.group.Write(b.Bytes())
	_ = unix.Close(int(fd))
}

// Await waits until a process is halted. The test fails if that takes too long, or if ended is closed before. ended can
// be nil. output returns text for the error message.
func (p *Point) Await(t testing.TB, ended <-chan struct{}, output func() string) {
	t.Helper()
	select {
	case <-p.reached:
	case <-ended:
		select {
		case <-p.reached: // both are closed
		default:
			t.Fatalf("the process ended before it was halted: %s", output())
		}
	case <-time.After(5 * time.Minute):
		t.Fatalf("after five minutes, no process is halted: %s", output())
	}
}
