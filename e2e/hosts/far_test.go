package hosts

import (
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The bridge of the hosts, and that of addFarLink.
const nearBridge, farBridge = "switch", "far"

// addFarLink adds a second bridge, behind a link of 1 Mbit/s with a round trip of 300 ms.
// The test delays the frames itself, because many kernels lack netem.
func (s *site) addFarLink(t testing.TB) {
	t.Helper()
	ip(t, "-n", s.net, "link", "add", farBridge, "up", "type", "bridge")
	var relays sync.WaitGroup
	t.Cleanup(relays.Wait)
	near, far := s.openTap(t, nearBridge), s.openTap(t, farBridge)
	relays.Go(func() { delayFrames(near, far) })
	relays.Go(func() { delayFrames(far, near) })
}

// plugDesk moves the cable of the desks to a bridge.
func (s *site) plugDesk(t testing.TB, bridge string) {
	t.Helper()
	ip(t, "-n", s.net, "link", "set", "desk", "master", bridge)
}

// openTap returns a new port of a bridge, from which frames can be read at 1 Mbit/s.
func (s *site) openTap(t testing.TB, bridge string) (tap *os.File) {
	t.Helper()
	name := "tap-" + bridge
	err := inNetwork(s.net, func() error {
		request, err := unix.NewIfreq(name)
		if err != nil {
			return err
		}
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
		tap = os.NewFile(uintptr(fd), name) // only now can it be polled
		t.Cleanup(func() { tap.Close() })
		return err
	})
	if err != nil {
		need.Missing(t, "a TAP device cannot be made here: %v", err)
	}
	ip(t, "-n", s.net, "link", "set", name, "master", bridge, "up")
	in(t, s.net, "tc", "qdisc", "replace", "dev", name, "root", "tbf", "rate", "1mbit", "burst", "8k", "latency", "400ms")
	return tap
}

// delayFrames copies frames until from is closed.
func delayFrames(from, to *os.File) {
	const oneWay, largestFrame, mostUnderWay = 150 * time.Millisecond, 2048, 1024
	type frame struct {
		bytes []byte
		due   time.Time
	}
	underWay := make(chan frame, mostUnderWay)
	go func() {
		defer close(underWay)
		for {
			bytes := make([]byte, largestFrame)
			n, err := from.Read(bytes)
			if err != nil {
				return
			}
			underWay <- frame{bytes[:n], time.Now().Add(oneWay)}
		}
	}()
	for f := range underWay {
		time.Sleep(time.Until(f.due))
		_, _ = to.Write(f.bytes) // a link may lose a frame
	}
}
