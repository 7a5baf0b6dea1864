package agents

import "github.com/requorum/requorum/internal/message"

// Values of Verdict.Verdict. Converged includes Reconnected, and NoLoss includes both.
const (
	// Reconnected means that every expected program registered anew and renews its lease.
	Reconnected = "RECONNECTED"
	// Converged means that the programs also agree with each other.
	Converged = "CONVERGED"
	// NoLoss means that the programs also have at least the state of the baseline.
	NoLoss = "NO LOSS DETECTED"
	// DataLossSuspected means that the programs agree on a state older than the baseline.
	DataLossSuspected = "DATA LOSS SUSPECTED"
	// Unknown means that no program was expected, or that no program could be asked.
	Unknown = "UNKNOWN"
	// NotBack means that an expected program was still missing at the deadline. The checks name it.
	NotBack = "NOT BACK"
)

// CheckBaseline is the name of the check that compares the programs with the baseline. While the check is not OK, data
// is lost, or a loss cannot be excluded. Stored records contain this name.
const CheckBaseline = "nothing below the baseline"

// Verdict is the result of [Agent.Verify].
type Verdict struct {
	Name    string  `json:"name"`    // Configured.Name
	Verdict string  `json:"verdict"` // one of the constants above, or "" if there was nothing to prove
	OK      bool    `json:"ok"`      // false fails the restore with exit code 15
	Checks  []Check `json:"checks"`
	// Unfinished describes work for this agent that the next call of the restore must complete, or "".
	Unfinished string `json:"unfinished,omitempty"`
	// Degraded describes what is missing if the verdict is not OK, nothing was restored, and the programs were last seen
	// to serve their clients all the same. Otherwise it is "".
	Degraded string `json:"degraded,omitempty"`
	// Offer has the flags with which the next call can complete the work, if waiting cannot. Otherwise it is nil.
	Offer *message.Offer `json:"choices,omitempty"`
	// Next is what the operator should do, also after a verdict that is OK, with a command to paste. It is "" if the
	// checks are enough.
	Next string `json:"next,omitempty"`
	// WritableSeconds is the time from healthy etcd until the programs' primary was first seen to accept writes. It is
	// nil if that is unknown, or if the programs have no such primary.
	WritableSeconds *float64 `json:"writable_seconds,omitempty"`
	// WritableOn names that primary, or is "".
	WritableOn string `json:"-"`
	// APISeconds is the time from healthy etcd until an API server of Kubernetes was first seen to work. It is nil if
	// that is unknown, and without a restore.
	APISeconds *float64 `json:"api_seconds,omitempty"`
}

// Check is one piece of evidence.
type Check struct {
	Name    string  `json:"name"`
	OK      bool    `json:"ok"`
	Detail  string  `json:"detail"`
	Seconds float64 `json:"seconds"` // from healthy etcd until the check was first OK; 0 while it is not OK
	// Short is Detail without its background, for the default output. If it is empty, all of Detail is shown.
	Short string `json:"-"`
}
