package cli

import (
	"errors"
	"syscall"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/repair/defrag"
	"github.com/requorum/requorum/repair/undelete"
)

// The exit codes after a signal. The others are in package exitcode.
const (
	exitInterrupt = 128 + int(syscall.SIGINT)
	exitHangup    = 128 + int(syscall.SIGHUP)
	exitTerminate = 128 + int(syscall.SIGTERM)
)

// ErrReported ends a command whose result is already printed.
var ErrReported = errors.New("reported")

// CodeError ends a command whose result is already printed with an exit code.
type CodeError struct{ Code int }

func (e CodeError) Error() string        { return "reported" }
func (e CodeError) Is(target error) bool { return target == ErrReported }

// checkError is an error of requorum check itself, including wrong flags. Its exit code is 3, unknown, because
// monitoring systems read 2 as critical.
type checkError struct{ error }

func (e checkError) Unwrap() error { return e.error }

// ExitCode returns the exit code for the error of a command. caught is the signal that the process received, or 0. A
// command that was successful in spite of a signal has exit code 0.
func ExitCode(err error, caught syscall.Signal) int {
	var own CodeError
	var unknown checkError
	switch {
	case err == nil:
		return exitcode.OK
	case caught == syscall.SIGINT:
		return exitInterrupt
	case caught == syscall.SIGTERM:
		return exitTerminate
	case errors.Is(err, signalError{syscall.SIGHUP}):
		return exitHangup
	case errors.As(err, &own):
		return own.Code
	case errors.As(err, &unknown):
		return CheckUnknown
	}

	code := exitcode.Of(err)
	if code == exitcode.Error && (errors.Is(err, check.ErrPartly) || errors.Is(err, undelete.ErrPartly) ||
		errors.Is(err, defrag.ErrPartly)) {
		return exitcode.Partly
	}
	return code
}

// The exit codes of check, for monitoring systems.
const (
	CheckOK       = 0
	CheckWarning  = 1
	CheckCritical = 2
	CheckUnknown  = 3
)
