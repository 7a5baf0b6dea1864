package restore

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

var (
	// ErrNothingToRestore means that no source was found. The message lists where it was searched.
	ErrNothingToRestore = catalog.ErrNothingToRestore
	// ErrNothingToRollBack means that there is no run to undo, and that nothing was changed. It is an
	// ErrNothingToRestore, too.
	ErrNothingToRollBack error = nothingToRollBack{}
	// ErrLocked means that another run has the lock of a member. The error is a [*LockedError] if the owner is known.
	ErrLocked = errors.New("another run holds the lock")
	// ErrAgents means that etcd is proven healthy but not all agents are back. The [Report] contains their verdicts.
	ErrAgents = errors.New("etcd is healthy, but not every client is back")
	// ErrPartly means that the cluster is rebuilt and proven, but that something else is missing: members were left
	// out, or the first backup failed. The [Report] has the details.
	ErrPartly = errors.New("partly done")
	// ErrNoSuchMember means that an answer names a member that is neither configured nor listed by the cluster.
	ErrNoSuchMember = errors.New("no such member")
	// ErrDeclined means that the question before the restore was answered with no. Nothing was changed.
	ErrDeclined = errors.New("not confirmed")
)

type nothingToRollBack struct{}

func (nothingToRollBack) Error() string { return "nothing to roll back" }
func (nothingToRollBack) Unwrap() error { return ErrNothingToRestore }

// suspectedLoss is [ErrAgents] for an agent that can be back, but without some of its data.
type suspectedLoss struct{}

func (suspectedLoss) Unwrap() error { return ErrAgents }
func (suspectedLoss) Error() string {
	return "etcd is healthy, but a client may have lost data: " + agents.DataLossSuspected
}

// A Refusal is an operation that was not done because it could do harm. It has the risk, and the flag that allows the
// operation. [agents.SplitRefusals] splits joined ones.
type Refusal = agents.Refusal

// A ChecksError contains the checks that failed before anything was changed.
type ChecksError struct{ Checks []message.Finding }

func (e *ChecksError) Error() string {
	var b strings.Builder
	b.WriteString("checks failed; nothing was changed:")
	for _, c := range e.Checks {
		if c.Severity != message.Critical {
			continue
		}
		b.WriteString("\n  " + c.String())
	}
	return b.String()
}

// A LockedError names the run that has a member's lock.
type LockedError struct {
	Member string
	Lock   hostapi.Lock
	Age    time.Duration // since its last heartbeat
	// Dead reports that the owner is proven gone: its process does not exist on its host.
	Dead bool
}

func (e *LockedError) Error() string {
	state := fmt.Sprintf("last heard of %s ago", e.Age.Round(time.Second))
	if e.Dead {
		state = "its process is gone"
	}
	advice := "wait for it to end"
	if e.Dead || e.Age > hostapi.StaleAfter {
		advice = fmt.Sprintf("if it is really dead, continue in its place with --take-over %s", e.Lock.Run)
	}
	return fmt.Sprintf("%s: run %s of %s on %s (pid %d, since %s) holds the lock of member %s; %s: %s",
		ErrLocked, e.Lock.Run, e.Lock.User, e.Lock.Host, e.Lock.PID, e.Lock.Since.Format(time.RFC3339), e.Member, state,
		advice)
}

// Is makes errors.Is(err, ErrLocked) true.
func (e *LockedError) Is(target error) bool { return target == ErrLocked }

// A Stopped error ends an unfinished run. It has the step, the state of every member, and the next commands.
type Stopped struct {
	Run     string
	Step    StepKind
	Err     error
	Members []Standing
	Next    []string       // exact commands, each with a word on what it does
	Offer   *message.Offer // has the commands of Next as values
}

// offering returns the error with its next commands, in Offer and in Next.
func (e *Stopped) offering(choices ...message.Choice) *Stopped {
	e.Offer = message.Of(choices...)
	for _, c := range choices {
		does := c.Note
		if c.If != "" {
			does = "if " + c.If + ": " + does
		}
		if c.Loses != "" {
			does += ", and loses " + c.Loses
		}
		e.Next = append(e.Next, c.Command.String()+"  ("+message.SafeLine(does)+")")
	}
	return e
}

// A Standing describes the state of one member's directories, for a person.
type Standing struct {
	Member string `json:"member"`
	Host   string `json:"host,omitempty"` // as configured
	State  string `json:"state"`
}

func (e *Stopped) Error() string {
	var b strings.Builder
	if e.Step == "" {
		fmt.Fprintf(&b, "run %s is unfinished: %v", e.Run, e.Err)
	} else {
		fmt.Fprintf(&b, "run %s stopped at %q: %v", e.Run, e.Step, e.Err)
	}
	for _, m := range e.Members {
		fmt.Fprintf(&b, "\n  %s%s: %s", m.Member, onHost(m.Host), m.State)
	}
	for i, n := range e.Next {
		word := "next"
		if i > 0 {
			word = "or"
		}
		fmt.Fprintf(&b, "\n  %s: %s", word, n)
	}
	return b.String()
}

// onHost returns " on HOST", or "" for this machine.
func onHost(host string) string {
	if host == "" || host == hostapi.HostLocal {
		return ""
	}
	return " on " + host
}

func (e *Stopped) Unwrap() error { return e.Err }
