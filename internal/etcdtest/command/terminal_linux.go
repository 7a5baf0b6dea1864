package command

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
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

// OpenScreen is [OpenTerminal] with a width, as a person's terminal has. Only there does requorum use colour, and break
// lines otherwise than in a pipe. It returns the device, and a function that closes it and returns all that was shown.
func OpenScreen(t testing.TB, columns uint16) (device *os.File, shown func() string) {
	t.Helper()
	keyboard, path := OpenTerminal(t)
	device, err := os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { device.Close() })
	if err := unix.IoctlSetWinsize(int(device.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: columns}); err != nil {
		t.Fatal(err)
	}

	read := make(chan []byte, 1)
	go func() {
		text, _ := io.ReadAll(keyboard) // a terminal ends with an error
		read <- text
	}()
	return device, func() string {
		device.Close()
		return strings.ReplaceAll(string(<-read), "\r\n", "\n")
	}
}
