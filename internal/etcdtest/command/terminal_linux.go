package command

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// OpenTerminal returns the keyboard of a new terminal, and the path of the device that a program reads.
func OpenTerminal(t testing.TB) (keyboard *os.File, path string) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { keyboard.Close() })
	conn, err := keyboard.SyscallConn() // after Fd, Close would wait for a Read
	if err != nil {
		t.Fatal(err)
	}
	var n uint32
	var numberErr, unlockErr error
	err = conn.Control(func(fd uintptr) {
		n, numberErr = unix.IoctlGetUint32(int(fd), unix.TIOCGPTN)
		unlockErr = unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0)
	})
	if err = errors.Join(err, numberErr, unlockErr); err != nil {
		t.Fatal(err)
	}
	return keyboard, fmt.Sprint("/dev/pts/", n)
}
