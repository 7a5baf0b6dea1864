package cli

import (
	"errors"
	"syscall"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/repair/defrag"
	"github.com/requorum/requorum/repair/undelete"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// The exit codes, which are also in the help text of the root command.
const (
	ExitOK        = 0
	ExitError     = 1
	ExitUsage     = 2
	ExitPartly    = 3
	ExitNothing   = 10
	exitLocked    = 11
	exitDecrypt   = 12
	ExitVerify    = 13
	ExitRefused   = 14
	ExitAgents    = 15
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
	var usageErr usageError
	var problems config.Problems
	var problem config.Problem
	var refusal agents.Refusal
	var damage *dbfile.CheckError
	var kept *drills.StoreFailure
	switch {
	case err == nil:
		return ExitOK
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
	case errors.As(err, &usageErr), errors.As(err, &problems), errors.As(err, &problem), errors.Is(err,
		config.ErrNoFile), errors.Is(err, catalog.ErrReference),
		errors.Is(err, restore.ErrNoSuchMember):
		return ExitUsage
	case errors.Is(err, catalog.ErrNothingToRestore), errors.Is(err, restore.ErrNothingToRestore):
		return ExitNothing
	case errors.Is(err, restore.ErrLocked):
		return exitLocked
	case errors.Is(err, archive.ErrCannotDecrypt):
		return exitDecrypt
	case errors.Is(err, repository.ErrVerify), errors.Is(err, archive.ErrSealDamaged), errors.As(err, &damage):
		return ExitVerify
	case errors.As(err, &refusal), errors.Is(err, backup.ErrHeld), errors.Is(err,
		backup.ErrForeign): // after what no flag allows
		return ExitRefused
	case errors.Is(err, restore.ErrAgents):
		return ExitAgents
	case errors.Is(err, backup.ErrPartial), errors.Is(err, restore.ErrPartly), errors.Is(err, check.ErrPartly),
		errors.Is(err, drills.ErrObjective), errors.Is(err, undelete.ErrPartly), errors.As(err, &kept),
		errors.Is(err, defrag.ErrPartly):
		return ExitPartly
	}
	return ExitError
}

// The exit codes of check, for monitoring systems.
const (
	CheckOK       = 0
	CheckWarning  = 1
	CheckCritical = 2
	CheckUnknown  = 3
)
