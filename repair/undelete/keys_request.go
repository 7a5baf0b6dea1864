package undelete

import (
	"slices"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/message"
)

// A KeysRequest selects the keys that [RestoreKeys] puts back. Most fields are the flags of restore-keys.
type KeysRequest struct {
	Keys, Prefixes []string // may overlap
	All            bool

	// At most one of At and Undo names the state. Without them and FromFile, each key gets its value before its last
	// change, and a prefix gets the state before the deletion of its missing keys.
	At       string
	Undo     string // the ID of a safety copy
	FromFile bool   // the cluster's snapshot file replaces the backups
	// FromKeyList means that this file is a key list. It is its own selection, so no keys need to be named.
	FromKeyList bool

	Overwrite bool // also put back changed keys
	Exact     bool // also delete keys that did not exist, and Overwrite

	OtherCluster, IgnoreQuota bool // allow what would be refused

	DryRun bool
	Yes    bool // write without a confirmation
	CanAsk bool // the operator can confirm, and can see values before

	HasNoStore   bool // the cluster's store is a stand-in, so the safety copy belongs into the spool
	IsRedirected bool // other endpoints have replaced the configured endpoints
}

// Mistakes in a request.
var (
	errEmptyPrefix  = message.Usage("--prefix is empty: for every key of the cluster, give --all-keys")
	errEmptyKey     = message.Usage("--key is empty")
	errAllAndSome   = message.Usage("either --all-keys, or --prefix and --key")
	errUndoAndAt    = message.Usage("either --undo or --at")
	errResetNeedsAt = message.Usage("--overwrite and --exact need --at: the state to which existing keys are reset")
	errUndoAndFile  = message.Usage("either --undo or --from")
	errExactOfList  = message.Usage("--exact would delete all keys that the JSON lacks, and it can have only some keys " +
		"of the cluster: give --overwrite instead")
	errNoSelection = message.Usage("KEY is missing: which keys to put back; with --prefix, all that begin with it")
	errCannotAsk   = message.NeedsYes("there is no terminal to ask on, so give --yes; --plan shows what would be written")
)

// Validate returns a usage error if the request selects no keys, contradicts itself, or needs a confirmation that it
// cannot get.
func (r KeysRequest) Validate() error {
	namesKeys := len(r.Prefixes)+len(r.Keys) > 0
	isUndo := r.Undo != ""

	switch {
	case slices.Contains(r.Prefixes, ""): // an unset variable of a script must not select every key
		return errEmptyPrefix
	case r.All && namesKeys:
		return errAllAndSome
	case isUndo && r.At != "":
		return errUndoAndAt
	case isUndo && r.FromFile:
		return errUndoAndFile
	case !r.All && !isUndo && !r.FromKeyList && !namesKeys:
		return errNoSelection
	case slices.Contains(r.Keys, ""):
		return errEmptyKey
	case (r.Overwrite || r.Exact) && !r.NamesState():
		return errResetNeedsAt
	case r.Exact && r.FromKeyList:
		return errExactOfList
	case !r.Yes && !r.DryRun && !r.CanAsk:
		return errCannotAsk
	}
	return nil
}

// NamesState reports whether the request names the state that the values come from.
func (r KeysRequest) NamesState() bool { return r.At != "" || r.Undo != "" || r.FromFile }

// OnlyKey returns the key of a request that selects just one, and otherwise "".
func (r KeysRequest) OnlyKey() string {
	if len(r.Keys) != 1 || len(r.Prefixes) > 0 {
		return ""
	}
	return r.Keys[0]
}

// asksToOverwrite reports whether the question takes the place of Overwrite, because it can show both values of the
// only key. Yes does not, because a script that ran twice would swap two values.
func (r KeysRequest) asksToOverwrite() bool {
	return r.CanAsk && !r.Yes && r.OnlyKey() != "" && r.Undo == ""
}

// A WriteAction is what follows after a plan was shown.
type WriteAction string

// The actions.
const (
	NothingToWrite   WriteAction = "nothing"
	ShowOnly         WriteAction = "show"
	WriteIfConfirmed WriteAction = "ask"
	WriteAtOnce      WriteAction = "write"
)

func (a WriteAction) changesCluster() bool { return a == WriteIfConfirmed || a == WriteAtOnce }

// chooseAction returns whether the keys of a plan are written, and whether the operator is asked first.
func (r KeysRequest) chooseAction(plan KeysPlan) WriteAction {
	switch {
	case len(plan.Writes()) == 0:
		return NothingToWrite
	case r.DryRun:
		return ShowOnly
	case r.Yes:
		return WriteAtOnce
	}
	return WriteIfConfirmed
}

// chooseExitCode returns the exit code of a run that met no error.
func (r KeysRequest) chooseExitCode(plan KeysPlan, done KeysOutcome) int {
	requested := max(1, len(r.Keys)+len(r.Prefixes))
	switch {
	case r.DryRun && !plan.IsSearchCut(): // otherwise the plan itself may be incomplete
		return exitcode.OK
	case len(plan.Unknown) >= requested && !plan.HasUncertainKeys:
		return exitcode.Nothing
	case plan.IsIncomplete, done.Left > 0: // a client has changed them meanwhile, or they are too large
		return exitcode.Partly
	}
	return exitcode.OK
}
