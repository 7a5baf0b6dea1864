// This file decides what a call of restore-keys does as a whole. [restorekeys.Rules.Decide] decides about each key.

package keys

import (
	"slices"

	"github.com/requorum/requorum/internal/recovery/restorekeys"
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
	case !f.all && !isUndo && !namesKeys:
		return errNoSelection
	case slices.Contains(f.keys, ""):
		return errEmptyKey
	}
	return nil
}

// mayAsk reports whether a person has to confirm writes.
func (f RestoreKeysFlags) mayAsk() bool { return !f.Yes && !f.dryRun }

// isForPerson reports whether a call asks before it writes, or would ask without --plan.
func (f RestoreKeysFlags) isForPerson() bool { return f.hasTerminal && !f.Yes }

// resets reports whether keys that exist get their past values, too.
func (f RestoreKeysFlags) resets() bool { return f.Overwrite || f.Exact }

// A valueSource is where the past values come from.
type valueSource string

const (
	// fromSavedKeys is what an earlier call has saved before it wrote.
	fromSavedKeys valueSource = "saved_keys"
	// fromNamedState is the state of --at.
	fromNamedState valueSource = "named_state"
	// fromNewestBackup leaves out the changes that were captured since, because they contain the mistake.
	fromNewestBackup valueSource = "newest_backup"
	// fromLastValues gives each missing key that is named singly its last stored value. Prefixes and all other keys
	// come from the newest backup.
	fromLastValues valueSource = "last_values"
)

// isDefault reports whether the person has named no state.
func (s valueSource) isDefault() bool { return s == fromNewestBackup || s == fromLastValues }

func (f RestoreKeysFlags) chooseSource() valueSource {
	switch {
	case f.undo != "":
		return fromSavedKeys
	case f.At != "":
		return fromNamedState
	case f.resets():
		return fromNewestBackup
	}
	return fromLastValues
}

// writesFromNewestBackup reports whether any key can get its value from the newest backup only by default. A key that
// is named singly cannot, unless it is reset: it gets its last value if it is missing, and else stays as it is.
func (f RestoreKeysFlags) writesFromNewestBackup() bool {
	hasRanges := f.all || len(f.Prefixes) > 0
	return f.chooseSource().isDefault() && (hasRanges || f.resets())
}

// onlyKey returns the key of a call that selects just one, and otherwise "".
func (f RestoreKeysFlags) onlyKey() string {
	if len(f.keys) != 1 || len(f.Prefixes) > 0 {
		return ""
	}
	return f.keys[0]
}

// lacksStateOfOnlyKey reports whether a call selects just one key, and names no state for it.
func (f RestoreKeysFlags) lacksStateOfOnlyKey() bool {
	return f.onlyKey() != "" && f.chooseSource().isDefault()
}

// undoesLastChange reports whether a plan gives the only key its previous value, so that no state is better.
func (f RestoreKeysFlags) undoesLastChange(plan keysPlan) bool {
	return f.onlyKey() != "" && slices.ContainsFunc(plan.steps, restorekeys.Step.UndoesLastChange)
}

// skipsValues reports whether the newest backup takes the only key back by more than one change.
func (f RestoreKeysFlags) skipsValues(d writeDecision) bool {
	if !f.lacksStateOfOnlyKey() || len(d.writes) != 1 {
		return false
	}
	step := d.writes[0]
	return step.Before != nil && step.After != nil && !step.UndoesLastChange()
}

// proposesPrevious reports whether the previous value of the only key takes the place of a plan. A person has to
// confirm that, because a repeated call would swap two values.
func (f RestoreKeysFlags) proposesPrevious(byDefault keysPlan) bool {
	return f.isForPerson() && decideWrites(f, byDefault).action == nothingToWrite
}

// proposesNamedValue reports whether the only key gets its value of --at even if it exists. The question shows both
// values, and so takes the place of --overwrite.
func (f RestoreKeysFlags) proposesNamedValue() bool {
	return f.isForPerson() && f.onlyKey() != "" && f.chooseSource() == fromNamedState
}

// A keysPlan is the comparison of the past with the running cluster.
type keysPlan struct {
	request restorekeys.Request
	steps   []restorekeys.Step // one for each key that differs, also if it is skipped
	// mayLackSteps means that only an earlier state than the one asked for is known, so further keys can differ.
	mayLackSteps bool
	isPrevious   bool // it undoes the last change of the only key, instead of the default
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
	writes []restorekeys.Step // the steps that are not skipped
	// hasDoubts means that keys stay as they are because their right value is unknown. The others are still written.
	hasDoubts bool
}

func (d writeDecision) changesCluster() bool {
	return d.action == writeIfConfirmed || d.action == writeAtOnce
}

// decideWrites returns which keys are written, and whether a person is asked first.
func decideWrites(f RestoreKeysFlags, plan keysPlan) writeDecision {
	d := writeDecision{hasDoubts: plan.mayLackSteps}
	for _, step := range plan.steps {
		if step.Skip == "" {
			d.writes = append(d.writes, step)
		}
		if step.Uncertain {
			d.hasDoubts = true
		}
	}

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

// isPartlyDone reports whether a call that met no error ends with exit code 3 instead of 0. Keys that a rule skips,
// such as leased ones, do not count.
func isPartlyDone(f RestoreKeysFlags, d writeDecision, done restorekeys.Outcome) bool {
	if f.dryRun {
		return false
	}

	hasUnwrittenKeys := done.Left > 0 // a client has changed them meanwhile, or they are too large
	return d.hasDoubts || hasUnwrittenKeys
}
