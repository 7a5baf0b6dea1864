package hostapi

import "errors"

// HostCode is a kind of error on a host.
type HostCode string

// The obstacles that a coordinator treats apart. Everything else is an ordinary error.
const (
	HostLocked    HostCode = "locked"    // another run has the lock, or took it over
	HostRunning   HostCode = "running"   // an etcd process uses the member's place
	HostChanged   HostCode = "changed"   // a directory is not what this run left there
	HostNotStaged HostCode = "unstaged"  // there is no complete staged member of this run
	HostInhibited HostCode = "inhibited" // another run forbids a start here
	HostCommand   HostCode = "command"   // a command of the service failed
)

// A HostError is an error on a host, in a form that can be sent between machines.
type HostError struct {
	Code   HostCode `json:"code"`
	Member string   `json:"member"`
	What   string   `json:"what"`             // what was being done and found
	Advice string   `json:"advice,omitempty"` // what to try
	Lock   *Lock    `json:"lock,omitempty"`   // with HostLocked
	Dead   bool     `json:"dead,omitempty"`   // with HostLocked: the lock's owner is proven gone
}

func (e *HostError) Error() string {
	s := e.Member + ": " + e.What
	if e.Advice != "" {
		s += " (" + e.Advice + ")"
	}
	return s
}

// HasCode reports whether err is a [*HostError] with the code.
func HasCode(err error, code HostCode) bool {
	var h *HostError
	return errors.As(err, &h) && h.Code == code
}
