package repair

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/setup"
)

// A Request is what the operator asks of a repair.
type Request struct {
	Name string // of the cluster; can be empty

	// Source describes the cluster without a configuration. It is never nil, but can be empty.
	Source *cluster.Source
	// NamesConnection means that Source describes a running etcd, so that no configuration is recovered.
	NamesConnection bool
	DataDir         string // of the etcd on this machine, if there is no configuration; usually ""

	Plan bool // nothing is changed
	Yes  bool // answers the ordinary question

	Gone        []string         // the members whose machines are lost for good
	RestoreFrom diagnosis.Source // if a restore is needed; can be zero
	Answers     RebuildAnswers
	Successors  []string // the new machines of members, as OLD=ADDRESS or OLD=NAME@ADDRESS
}

// hasKey reports whether the request names a key that decrypts backups, or checks their signatures.
func (r Request) hasKey() bool { return r.Source.IdentityFile != "" || len(r.Source.Signers) > 0 }

// A Console is the terminal or the pipe in which a repair runs.
type Console interface {
	// Say adds a line to the account of the repair. Unlike a note, a quiet console shows it, too.
	Say(format string, args ...any)
	// ShowRemedy announces the remedy of a cause, before any question about it.
	ShowRemedy(diagnosis.Cause)
	// CanAnswer reports whether the [Operator] can be asked now.
	CanAnswer() bool
	// HungUp returns an error once the terminal is lost. No further step begins then.
	HungUp() error
}

// An Operator answers the questions of a repair. It is asked only if [Console.CanAnswer] is true. An error ends the
// repair.
type Operator interface {
	// ConfirmConfig reports whether the commands, files and addresses in an unsigned configuration are trusted.
	ConfirmConfig(ctx context.Context, text []byte) (bool, error)
	// ConfirmRemedy reports whether the remedy that was just shown may be applied.
	ConfirmRemedy(ctx context.Context) (bool, error)
	// AskWhether reports whether a statement is true.
	AskWhether(ctx context.Context, statement string) (bool, error)
	// AskSuccessor returns the address of the new machine of a member, or "" if the member keeps its address.
	AskSuccessor(ctx context.Context, member string) (string, error)
}

// A Run is one repair of one cluster. The caller sets the fields up to Began, and calls [Run.Locate] and [Run.Repair].
type Run struct {
	Request
	Session  *cluster.Session
	Opener   Opener
	Console  Console
	Operator Operator
	// Apply runs the workflow of a remedy on Cluster, and shows its result or its error as its command would. The cause
	// in the report stays empty.
	Apply func(context.Context, Remedy) StepReport
	// ReadLogin returns the etcd user and the password for a cluster without a configuration. Both can be empty.
	ReadLogin func() (user, password string, err error)
	Began     time.Time

	Cluster    *cluster.Cluster    // a rebuild replaces it whenever the configuration changes
	ConfigFile string              // the -c of the remedies' commands; can be empty
	Discovered *setup.FoundCluster // nil unless this run has drafted the only configuration
	Rebuild    *Rebuild            // nil unless the configuration was recovered, and the rebuild is open

	Initial *check.Result // the first check
	Checked *check.Result // the last check
	Steps   []StepReport

	recovered *recoveredConfig // can be nil
	handover  restore.Handover // from the last check to a restore
	scratch   string           // the temporary directory of a plan, or ""
	starting  []string         // the members whose starts have no result yet
}

// A StepReport is a remedy that was applied, or planned. It is a part of the JSON of repair.
type StepReport struct {
	Cause   diagnosis.CauseReport `json:"cause"`
	Command string                `json:"command,omitempty"` // empty for a start, and for the end of an alarm
	Code    int                   `json:"code"`
	Result  json.RawMessage       `json:"result,omitempty"` // what the command prints with -o json
}

// errUnconfirmed means that a remedy needs a confirmation, and the operator cannot be asked.
var errUnconfirmed = message.NeedsYes(
	"a repair must be confirmed: there is no terminal to ask on, so give --yes; --plan shows it")

// askWhether reports whether the operator confirms a condition. It returns false in a plan, and without a terminal.
func (r *Run) askWhether(ctx context.Context, condition string) (bool, error) {
	if err := r.Console.HungUp(); err != nil || r.Plan || !r.Console.CanAnswer() {
		return false, err
	}
	r.handover.Forget()
	return r.Operator.AskWhether(ctx, condition)
}

// confirmRemedy returns [restore.ErrDeclined] unless the operator confirms the remedy that was just shown.
func (r *Run) confirmRemedy(ctx context.Context) error {
	r.handover.Forget()
	isConfirmed, err := r.Operator.ConfirmRemedy(ctx)
	if err == nil && !isConfirmed {
		return restore.ErrDeclined
	}
	return err
}

// spell returns a command as the operator would type it.
func (r *Run) spell(c message.Command) string { return r.Session.CommandLine.Complete(c).String() }

// largeTempDir has room for a database, unlike a /tmp in memory.
const largeTempDir = "/var/tmp"

// createScratch creates the directory for the files of a plan whose configuration is not written.
func (r *Run) createScratch() (err error) {
	if r.Source.SpoolDir != "" {
		if err := disk.MkdirAll(r.Source.SpoolDir); err != nil {
			return err
		}
	}
	parent, err := filepath.Abs(cmp.Or(r.Source.SpoolDir, os.Getenv("TMPDIR"), largeTempDir))
	if err == nil {
		r.scratch, err = os.MkdirTemp(parent, "requorum-plan-")
	}
	return err
}

// Close removes the temporary files of a plan.
func (r *Run) Close() {
	if r.scratch != "" {
		_ = os.RemoveAll(r.scratch) // the system clears its temporary files
	}
}
