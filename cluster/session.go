package cluster

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/ssh"
)

// An Operator is who a workflow works for: a user at a terminal, the service, or a Go program. Its methods can be
// called at the same time.
type Operator interface {
	// Note shows a line. A quiet operator can drop it.
	Note(format string, args ...any)
	// Warn shows a possible loss, also to a quiet operator.
	Warn(progress.FailureNote)
	// Log returns the log. It is never nil.
	Log() *slog.Logger
	// Progress returns where the stages of long work are shown. It can be nil.
	Progress() *progress.Reporter
}

// loggingOperator replaces the log of an operator.
type loggingOperator struct {
	Operator
	log *slog.Logger
}

func (o loggingOperator) Log() *slog.Logger { return o.log }

// A CommandLine is how the operator has started the work. Refusals use it to spell the commands that they offer.
type CommandLine interface {
	// ConfigFile returns the value of -c, or "".
	ConfigFile() string
	// Complete gives a command the -c of this call, or the flags that replace it.
	Complete(message.Command) message.Command
	// Repeat returns this call with more flags, and without the dropped ones.
	Repeat(more []message.Flag, dropped ...string) string
	// Rename returns this call for another cluster. ok is false if the call does not name old exactly once.
	Rename(old, name string, dropped ...string) (_ message.Choice, ok bool)
}

// A Session has what the clusters of one command or Go program share: the operator, and the connections to hosts.
type Session struct {
	Operator        Operator
	CommandLine     CommandLine
	Version, Commit string // of this program, for records

	Resumes       bool // the command may resume an unfinished run, so Sweep leaves its database
	AllowUnsigned bool // also use backups and changes without a valid signature

	// TakesUnencrypted means that the running command has the flag --unencrypted, so that a refusal can offer it.
	TakesUnencrypted bool

	// UsesInventory and Cache spare manifests when backups with signers are listed. Without them, each one is read.
	UsesInventory bool
	Cache         archive.PrivateCache

	// KnownPaths replaces paths that only this process can use, in the readiness that it stores. It is usually nil.
	KnownPaths *strings.Replacer

	SSH *ssh.Hosts // that members live on; nil until one is asked for

	hanging    *timeout.Memory // the buckets that have not responded in time
	tunnels    *tunnels        // through members' machines
	sharedSSH  *ssh.Hosts      // the logins that outlive this step; see ForStep
	stopAsking func()          // see AskAhead; nil before
}

// NewSession returns a session without connections. The caller ends later ones with Close.
func NewSession(op Operator, line CommandLine, version string) *Session {
	return &Session{Operator: op, CommandLine: line, Version: version, hanging: &timeout.Memory{}, tunnels: &tunnels{}}
}

// ChooseSurvey sets UsesInventory for a command, such as "config check", or for its method in the Go API.
func (s *Session) ChooseSurvey(command string) {
	// These delete backups, look for damage, or show it.
	readsAll := []string{"expire", "verify", "config check", "init", "serve", "check", "list"}
	s.UsesInventory = !slices.Contains(readsAll, command)
}

// For returns a copy of the session for another operator. Both share the tunnels, and the logins that exist.
func (s *Session) For(op Operator) *Session {
	own := *s
	own.Operator = op
	return &own
}

// LoadConfig reads a configuration with one of package config's functions, and sweeps its spool. The caller has called
// [config.UseEnvironment].
func (s *Session) LoadConfig(path string,
	read func(string, func(string) (string, bool)) (*config.Config, error)) (*config.Config, error) {
	cfg, err := read(path, os.LookupEnv)
	if err != nil {
		return nil, err
	}
	cfg.WithholdSecrets()
	s.Sweep(context.Background(), string(cfg.SpoolDir)) // which is a matter of a moment
	return cfg, nil
}

// Sweep removes plain databases that dead processes left in the spool directory. Commands that can resume a run do this
// themselves, because they may need its database.
func (s *Session) Sweep(ctx context.Context, dir string) {
	if s.Resumes {
		return
	}
	dbfile.SweepTrials(dir)
	backup.SweepSafetyCopies(ctx, dir, time.Now())
	restore.Sweep(dir, s.Operator.Log())
	drills.Sweep(ctx, dir, s.Operator.Log())
}
