package machine

import (
	"fmt"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestSpans(t *testing.T) {
	for text, want := range map[string]time.Duration{"1min 30s": 90 * time.Second, "500ms": 500 * time.Millisecond,
		"infinity": time.Hour, "": 0, "2h 5.5s": 2*time.Hour + 5500*time.Millisecond, "soon": 0, "5": 0} {
		if got := ParseSpan(text); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestInactiveFor(t *testing.T) {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		t.Fatal(err)
	}
	since := func(micros int64) time.Duration {
		return parseProperties(fmt.Sprintf("Ended=%d\n", micros)).Since("Ended")
	}
	if got := since(now.Nano()/1000 - 3e6); got < 3*time.Second || got > time.Minute {
		t.Errorf("a unit that ended 3 s ago is inactive for %s", got)
	}
	if got := since(0); got != 0 {
		t.Errorf("a unit that systemd has not seen end is inactive for %s", got)
	}
}
