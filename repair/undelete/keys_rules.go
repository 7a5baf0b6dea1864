package undelete

import (
	"cmp"

	"github.com/requorum/requorum/internal/history"
)

// keyRules decide which differences are written back into the running cluster.
type keyRules struct {
	Overwrite bool // also keys that have another value by now
	Exact     bool // also delete keys that did not exist, and Overwrite

	// Protected returns why a key must not be written, or "". overwrite reports whether Overwrite was chosen.
	Protected func(key string, overwrite bool) string
	// Obstacles has, for missing keys, why they cannot return with their leases.
	Obstacles map[string]string
	// Uncertain, if set, reports whether a key may have had another value in the state that was asked for.
	Uncertain func(key string) bool
	// Untouched, if set, makes this an undo. It has the keys that still are as restore-keys wrote them, and they are all
	// written. Other keys need Overwrite or Exact, also if they are missing.
	Untouched map[string]bool
}

// KeyStep is the decision for one key.
type KeyStep struct {
	history.KeyDifference        // from the past state to the running cluster
	Skip                  string // why the key stays as it is; empty if it is written
	Uncertain             bool   // the only reason is [keyRules.Uncertain], or a change before an undo
	IsOwned               bool   // the reason is a lease or [keyRules.Protected], so another past state would not help
}

// Action returns what the step does if it is not skipped: create, overwrite or delete.
func (s KeyStep) Action() string {
	switch {
	case s.After == nil:
		return "create"
	case s.Before == nil:
		return "delete"
	}
	return "overwrite"
}

// Decide applies the rules to a difference. A missing key returns with its lease. A key that exists stays as it is if
// it has or had a lease, because its owner writes it.
func (r keyRules) Decide(d history.KeyDifference) KeyStep {
	s := KeyStep{KeyDifference: d, Skip: r.Protected(d.Key(), r.Overwrite || r.Exact)}
	switch {
	case r.Obstacles[d.Key()] != "":
		s.Skip, s.IsOwned = cmp.Or(s.Skip, r.Obstacles[d.Key()]), true
	case r.Untouched[d.Key()]:
		s.Skip = ""
	case d.After != nil && (d.After.Lease != 0 || d.Before != nil && d.Before.Lease != 0):
		s.Skip, s.IsOwned = skipLeased, true
	case r.Untouched != nil && !r.Overwrite && !r.Exact:
		s.Skip, s.Uncertain = "changed since restore-keys: --exact undoes that, too", true
		return s
	case s.Skip != "":
		s.IsOwned = true
	case d.After == nil:
	case d.Before == nil && !r.Exact:
		s.Skip = "newer: --exact deletes it"
	case d.Before != nil && !r.Exact && !r.Overwrite:
		s.Skip = "changed: --overwrite resets it"
	}
	if s.Uncertain = s.Skip == "" && r.Uncertain != nil && r.Uncertain(d.Key()); s.Uncertain {
		s.Skip = "may have changed between the state that was found and the one asked for"
	}
	return s
}
