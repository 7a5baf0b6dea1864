// This file decides what a call of restore-keys does as a whole. [undelete.keyRules.Decide] decides about each key.

package keys

import (
	"slices"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/repair/undelete"
)

// validate returns an error if the flags select no keys, or contradict each other.
func (f RestoreKeysFlags) validate() error {
	namesKeys := len(f.Prefixes)+len(f.keys) > 0
	isUndo := f.undo != ""

	switch {
	case slices.Contains(f.Prefixes, ""): // an unset variable of a script must not select every key
		return errEmptyPrefix
	case f.all && namesKeys:
		return errAllAndSome
	case isUndo && f.At != "":
		return errUndoAndAt
	case isUndo && f.from.HasFile():
		return errUndoAndFile
	case !f.all && !isUndo && !namesKeys:
		return errNoSelection
	case slices.Contains(f.keys, ""):
		return errEmptyKey
	case (f.request.Overwrite || f.request.Exact) && !f.namesState():
		return errResetNeedsAt
	}
	return nil
}

// mayAsk reports whether a person has to confirm writes.
func (f RestoreKeysFlags) mayAsk() bool { return !f.Yes && !f.dryRun }

// namesState reports whether the flags name the state that the values come from.
func (f RestoreKeysFlags) namesState() bool { return f.At != "" || f.undo != "" || f.from.HasFile() }

// onlyKey returns the key of a call that selects just one, and otherwise "".
func (f RestoreKeysFlags) onlyKey() string {
	if len(f.keys) != 1 || len(f.Prefixes) > 0 {
		return ""
	}
	return f.keys[0]
}

// asksToOverwrite reports whether the question takes the place of --overwrite, because it can show both values of the
// only key. --yes does not, because a script that ran twice would swap two values.
func (f RestoreKeysFlags) asksToOverwrite() bool {
	return f.hasTerminal && !f.Yes && f.onlyKey() != "" && f.undo == ""
}

// A writeAction is what follows after the plan was shown.
type writeAction string

const (
	nothingToWrite   writeAction = "nothing"
	showOnly         writeAction = "show"
	writeIfConfirmed writeAction = "ask"
	writeAtOnce      writeAction = "write"
)

// A writeDecision is what a call does with its plan.
type writeDecision struct {
	action writeAction
	writes []undelete.KeyStep // the steps that are not skipped
}

func (d writeDecision) changesCluster() bool {
	return d.action == writeIfConfirmed || d.action == writeAtOnce
}

// decideWrites returns which keys are written, and whether a person is asked first.
func decideWrites(f RestoreKeysFlags, plan undelete.KeysPlan) writeDecision {
	d := writeDecision{writes: plan.Writes()}
	switch {
	case len(d.writes) == 0:
		d.action = nothingToWrite
	case f.dryRun:
		d.action = showOnly
	case f.Yes:
		d.action = writeAtOnce
	default:
		d.action = writeIfConfirmed
	}
	return d
}

// chooseExitCode returns the exit code of a call that met no error.
func chooseExitCode(f RestoreKeysFlags, plan undelete.KeysPlan, done undelete.KeysOutcome) int {
	requested := max(1, len(f.keys)+len(f.Prefixes))
	switch {
	case f.dryRun && !plan.IsSearchCut(): // otherwise the plan itself may be incomplete
		return exitcode.OK
	case len(plan.Unknown) >= requested && !plan.HasDoubts:
		return exitcode.Nothing
	case plan.IsIncomplete, done.Left > 0: // a client has changed them meanwhile, or they are too large
		return exitcode.Partly
	}
	return exitcode.OK
}
