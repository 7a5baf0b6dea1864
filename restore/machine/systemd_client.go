package machine

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
)

// UnitDir is where an administrator's units are, and drop-ins that outlive a reboot.
const UnitDir = "/etc/systemd/system"

// UnitName returns the name of a service with its suffix.
func UnitName(name string) string {
	if strings.HasSuffix(name, ".service") {
		return name
	}
	return name + ".service"
}

// A Systemctl runs the programs of systemd. Its errors are of type [hostapi.HostError]. The zero value is ready to use.
type Systemctl struct {
	Member  string        // is named in errors
	Timeout time.Duration // limits each call; 0 means [hostapi.DefaultCommandTimeout]
}

// Run runs systemctl, and returns its standard output.
func (s Systemctl) Run(ctx context.Context, args ...string) (string, error) {
	return s.runProgram(ctx, "systemctl", append([]string{"--no-ask-password", "--no-pager"}, args...)...)
}

// Show returns the named properties of a unit.
func (s Systemctl) Show(ctx context.Context, unit string, names ...string) (UnitProperties, error) {
	out, err := s.Run(ctx, "show", "--property="+strings.Join(names, ","), "--", unit)
	if err == nil && !strings.Contains(out, "=") {
		err = s.newError("systemctl show "+unit+" prints nothing", "is this machine run by systemd?")
	}
	return parseProperties(out), err
}

// ListServices returns the installed services that match a pattern, without their suffix. It leaves out aliases.
func (s Systemctl) ListServices(ctx context.Context, pattern string) (names []string) {
	units, _ := s.Run(ctx, "list-unit-files", "--no-legend", pattern+".service") // a machine without systemd has none
	for line := range strings.Lines(units) {
		name, state, isService := strings.Cut(line, ".service ")
		if isService && !strings.HasPrefix(strings.TrimSpace(state), "alias") {
			names = append(names, name)
		}
	}
	return names
}

// ReadJournal returns the last entries of a unit, one JSON object in each line. It returns "" if they cannot be read.
func ReadJournal(ctx context.Context, unit string, lines int) string {
	c := Systemctl{Timeout: 10 * time.Second}
	_, _ = c.runProgram(ctx, "journalctl", "--sync") // without it, the last lines may be missing

	// Without --all, a line with a long stack has no text.
	journal, _ := c.runProgram(ctx, "journalctl", "--unit="+unit, "--all", fmt.Sprint("--lines=", lines), "--no-pager",
		"--output=json")
	return journal
}

// runProgram runs a program of the system, such as systemctl, and returns its standard output. It returns an error if
// the program cannot be run, does not end in time, or fails; the error contains its standard error.
func (s Systemctl) runProgram(ctx context.Context, program string, args ...string) (string, error) {
	timeout := cmp.Or(s.Timeout, hostapi.DefaultCommandTimeout)
	call := strings.Join(append([]string{program}, args...), " ")
	bounded, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("it did not end within %s", timeout))
	defer cancel()

	cmd := exec.CommandContext(bounded, program, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "SYSTEMD_COLORS=0", "SYSTEMD_PAGER=")
	cmd.Dir, cmd.WaitDelay = "/", time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a hangup must not end it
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
	return stdout.String(), s.newError(fmt.Sprintf("%s: %v", call, err), "see whether it works by hand")
}

func (s Systemctl) newError(what, advice string) error {
	return &hostapi.HostError{Code: hostapi.HostCommand, Member: s.Member, What: what, Advice: advice}
}
