// Package exitcode classifies errors by the exit codes of the program. Reports of drills and repairs store them, too.
//
// Its names can change. Programs use package requorum.
package exitcode

import (
	"errors"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// The exit codes, which are also in the help text of the root command.
const (
	OK      = 0
	Error   = 1
	Usage   = 2
	Partly  = 3
	Nothing = 10
	Locked  = 11
	Decrypt = 12
	Verify  = 13
	Refused = 14
	Agents  = 15
)

// Of returns the exit code for an error of a backup, a restore or a drill.
func Of(err error) int {
	var usageErr message.UsageError
	var problems config.Problems
	var problem config.Problem
	var refusal agents.Refusal
	var damage *dbfile.CheckError
	var kept *drills.StoreFailure
	switch {
	case err == nil:
		return OK
	case errors.As(err, &usageErr), errors.As(err, &problems), errors.As(err, &problem),
		errors.Is(err, config.ErrNoFile), errors.Is(err, catalog.ErrReference), errors.Is(err, restore.ErrNoSuchMember):
		return Usage
	case errors.Is(err, catalog.ErrNothingToRestore), errors.Is(err, restore.ErrNothingToRestore):
		return Nothing
	case errors.Is(err, restore.ErrLocked):
		return Locked
	case errors.Is(err, archive.ErrCannotDecrypt):
		return Decrypt
	case errors.Is(err, repository.ErrVerify), errors.Is(err, archive.ErrSealDamaged), errors.As(err, &damage):
		return Verify
	case errors.As(err, &refusal), errors.Is(err, backup.ErrHeld), errors.Is(err, backup.ErrForeign):
		return Refused // after what no flag allows
	case errors.Is(err, restore.ErrAgents):
		return Agents
	case errors.Is(err, backup.ErrPartial), errors.Is(err, restore.ErrPartly),
		errors.Is(err, drills.ErrObjective), errors.As(err, &kept):
		return Partly
	}
	return Error
}
