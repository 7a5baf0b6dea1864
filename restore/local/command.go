package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/requorum/requorum/restore"
)

// runShell runs one of the service's commands and returns its exit code and the end of its output. The command has its
// own session, so that an etcd which it starts survives requorum and gets no signals from the terminal. Its output goes
// to a file, so that such an etcd does not block the command. A command that does not end in time is killed with its
// process group. This is an error, as is a command that cannot be run. Errors are stored unencrypted, so they lack the
// text of the command.
func (p *memberDirs) runShell(ctx context.Context, verb, text string) (code int, output string, err error) {
	timeout := p.timeout()
	log, remove, err := p.openLog(verb)
	if err != nil {
		return 0, "", fmt.Errorf("%s: %s: %w", p.member.Name, verb, err)
	}
	defer remove()
	defer log.Close()

	cmd := exec.Command("/bin/sh", "-c", text)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Dir = "/"
	cmd.Env = append(os.Environ(), "REQUORUM_MEMBER="+p.member.Name, "REQUORUM_DATA_DIR="+p.member.DataDir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return 0, "", fmt.Errorf("%s: run the %s command: %w", p.member.Name, verb, err)
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	var cut error
	select {
	case err = <-done:
	case <-timer.C:
		cut = fmt.Errorf("it did not end within %s", timeout)
	case <-ctx.Done():
		cut = context.Cause(ctx)
	}
	if cut != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have ended just now
		<-done
		advice := "see whether it works by hand"
		switch {
		case ctx.Err() != nil:
			advice = "" // nothing is wrong with it
		case verb == "start":
			advice = "it must return and leave etcd running in the background"
		}
		return 0, "", p.hostError(restore.HostCommand, advice, "the %s command: %v%s", verb, cut, tail(log))
	}
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0, tail(log), nil
	case errors.As(err, &exit) && exit.Exited() && exit.ExitCode() != 126 && exit.ExitCode() != 127:
		return exit.ExitCode(), tail(log), nil
	default: // killed, not found or not executable
		return 0, "", p.hostError(restore.HostCommand, "see whether it works by hand", "the %s command: %v%s", verb,
			err, tail(log))
	}
}

// mustRunShell runs a command that must succeed.
func (p *memberDirs) mustRunShell(ctx context.Context, verb, text string) error {
	code, output, err := p.runShell(ctx, verb, text)
	if err != nil {
		return err
	}
	if code != 0 {
		return p.exitError(verb, code, output)
	}
	return nil
}

func (p *memberDirs) exitError(verb string, code int, output string) error {
	return p.hostError(restore.HostCommand, "see whether it works by hand", "the %s command ended with code %d%s",
		verb, code, output)
}

// runProgram runs a program of the system, such as systemctl, and returns its standard output. It returns an error if
// the program cannot be run, does not end in time, or fails; the error contains its standard error.
func (p *memberDirs) runProgram(ctx context.Context, timeout time.Duration, program string, args ...string) (string,
	error) {
	call := strings.Join(append([]string{program}, args...), " ")
	bounded, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("it did not end within %s", timeout))
	defer cancel()
	cmd := exec.CommandContext(bounded, program, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "SYSTEMD_COLORS=0", "SYSTEMD_PAGER=")
	cmd.Dir, cmd.WaitDelay = "/", time.Second
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if err == nil {
		return stdout.String(), nil
	}
	if cause := context.Cause(bounded); cause != nil {
		err = cause
	} else if text := strings.TrimSpace(stderr.String()); text != "" {
		err = fmt.Errorf("%w: %s", err, strings.Join(strings.Split(text, "\n"), "; "))
	}
	return stdout.String(), p.hostError(restore.HostCommand, "see whether it works by hand", "%s: %v", call, err)
}

// timeout returns the limit for each command of the service.
func (p *memberDirs) timeout() time.Duration {
	if t := p.member.Service.Timeout; t > 0 {
		return t
	}
	return restore.DefaultCommandTimeout
}

// openLog opens the file for a command's output: in the state directory if that exists, for a person to read.
func (p *memberDirs) openLog(verb string) (f *os.File, remove func(), err error) {
	if _, err := os.Stat(p.state); err == nil && verb != "status" {
		f, err := os.OpenFile(filepath.Join(p.state, verb+".log"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
		return f, func() {}, err
	}
	if f, err = os.CreateTemp("", "requorum-"+verb+"-*"); err != nil {
		return nil, nil, err
	}
	return f, func() { os.Remove(f.Name()) }, nil
}

// tail returns the last lines of a command's output, each on a line of its own.
func tail(f *os.File) string {
	const most = 2048
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil || size == 0 {
		return ""
	}
	buf := make([]byte, min(size, most))
	n, err := f.ReadAt(buf, size-int64(len(buf)))
	if err != nil && err != io.EOF {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(string(buf[:n])), "\n")
	if len(lines) > 8 {
		lines = lines[len(lines)-8:]
	}
	text := strings.TrimSpace(strings.Join(lines, "\n    "))
	if text == "" {
		return ""
	}
	return "; it printed:\n    " + text
}
