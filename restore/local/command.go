package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/restore/hostapi"
)

// runShell runs one of the service's commands and returns its exit code and the end of its output. A command that does
// not end in time is an error, as is a command that cannot be run. Errors are stored unencrypted, so they lack the text
// of the command.
func (c commands) runShell(ctx context.Context, verb, text string) (code int, output string, err error) {
	timeout := c.timeout()
	log, remove, err := c.openLog(verb)
	if err != nil {
		return 0, "", fmt.Errorf("%s: %s: %w", c.member.Name, verb, err)
	}
	defer remove()
	defer log.Close()

	bounded, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("it did not end within %s", timeout))
	defer cancel()
	env := append(process.EnvForMembers(), "REQUORUM_MEMBER="+c.member.Name, "REQUORUM_DATA_DIR="+c.member.DataDir)
	err = process.RunShell(bounded, text, env, log)
	if cut := context.Cause(bounded); err != nil && cut != nil {
		advice := "see whether it works by hand"
		switch {
		case ctx.Err() != nil:
			advice = "" // nothing is wrong with it
		case verb == "start":
			advice = "it must return and leave etcd running in the background"
		}
		return 0, "", c.hostError(hostapi.HostCommand, advice, "the %s command: %v%s", verb, cut, tail(log))
	}
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0, tail(log), nil
	case errors.As(err, &exit) && exit.Exited() && exit.ExitCode() != 126 && exit.ExitCode() != 127:
		return exit.ExitCode(), tail(log), nil
	default: // killed, not found or not executable
		return 0, "", c.hostError(hostapi.HostCommand, "see whether it works by hand", "the %s command: %v%s", verb,
			err, tail(log))
	}
}

// mustRunShell runs a command that must succeed.
func (c commands) mustRunShell(ctx context.Context, verb, text string) error {
	code, output, err := c.runShell(ctx, verb, text)
	if err != nil {
		return err
	}
	if code != 0 {
		return c.exitError(verb, code, output)
	}
	return nil
}

func (c commands) exitError(verb string, code int, output string) error {
	return c.hostError(hostapi.HostCommand, "see whether it works by hand", "the %s command ended with code %d%s",
		verb, code, output)
}

// timeout returns the limit for each command of the service.
func (d *memberDirs) timeout() time.Duration {
	if t := d.member.Service.Timeout; t > 0 {
		return t
	}
	return hostapi.DefaultCommandTimeout
}

// logPath returns the file with the last output of a command.
func (c commands) logPath(verb string) string { return filepath.Join(c.state, verb+".log") }

// openLog opens the file for a command's output: in the state directory if that exists, for a person to read. It does
// not create that directory, whose owner is then the only user who can restore the member.
func (c commands) openLog(verb string) (f *os.File, remove func(), err error) {
	if _, err := os.Stat(c.state); err == nil && verb != "status" {
		f, err := os.OpenFile(c.logPath(verb), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
		return f, func() {}, c.explainClosedState(err)
	}
	if f, err = os.CreateTemp("", "requorum-"+verb+"-*"); err != nil {
		return nil, nil, err
	}

	if _, isStartOnly := c.service().(startOnly); isStartOnly && verb == "start" {
		return f, func() {}, nil // etcd continues to write its log there
	}
	return f, func() { os.Remove(f.Name()) }, nil
}

// tail returns the last words of an etcd in a command's output, or else its last lines, each on a line of its own.
func tail(f *os.File) string {
	if end := readEndOfLog(f).End(); end != nil {
		return quoteEnd(end)
	}
	lines := process.OutputTail(f)
	if len(lines) == 0 {
		return ""
	}
	return "; it printed:\n    " + strings.TrimSpace(strings.Join(lines, "\n    "))
}
