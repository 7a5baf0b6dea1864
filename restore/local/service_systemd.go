package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/etcd/fatal"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/sys/clock"
	"github.com/requorum/requorum/restore"
)

// systemd is a unit of the system's service manager.
type systemd struct {
	*memberDirs
	unit string
}

const (
	// systemUnits is where an administrator's units are, and drop-ins that outlive a reboot.
	systemUnits = "/etc/systemd/system"
	// inhibitor is the drop-in that makes a unit's start fail. It sorts last, because a later drop-in could revoke the
	// assertion.
	inhibitor = "zz-requorum-inhibited.conf"
	// startTimeout is how long a start waits until etcd reports that it is ready. Without a quorum it never does; the
	// proof judges that.
	startTimeout = 20 * time.Second
	// learnerTimeout is startTimeout for a new member. It can lose the request that publishes it. If it has then got
	// nothing but a snapshot, it rejects its own retries in a tight loop until the next entry, such as its promotion.
	learnerTimeout = 3 * time.Second
	startPoll      = 100 * time.Millisecond
	// cancelTimeout is how long a failed stop is retried.
	cancelTimeout = 5 * time.Second
)

func unitName(name string) string {
	if strings.HasSuffix(name, ".service") {
		return name
	}
	return name + ".service"
}

// systemctl runs one of systemctl's verbs.
func (s systemd) systemctl(ctx context.Context, timeout time.Duration, args ...string) (string, error) {
	return s.runProgram(ctx, timeout, "systemctl", append([]string{"--no-ask-password", "--no-pager"}, args...)...)
}

// properties are systemd's properties of the unit. A property can have several lines.
type properties map[string][]string

func (p properties) get(name string) string { return strings.Join(p[name], " ") }

func parseProperties(text string) properties {
	found := properties{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), "="); ok && value != "" {
			found[name] = append(found[name], value)
		}
	}
	return found
}

func (s systemd) show(ctx context.Context, names ...string) (properties, error) {
	out, err := s.systemctl(ctx, s.timeout(), "show", "--property="+strings.Join(names, ","), "--", s.unit)
	if err == nil && !strings.Contains(out, "=") {
		err = s.hostError(restore.HostCommand, "is this machine run by systemd?",
			"systemctl show %s prints nothing", s.unit)
	}
	return parseProperties(out), err
}

// isUp reports whether the unit's processes run or will be restarted by systemd.
func isUp(active string) bool { return active != "inactive" && active != "failed" }

func (s systemd) status(ctx context.Context) (serviceStatus, error) {
	p, err := s.show(ctx, "Id", "ActiveState", "SubState", "Result", "NRestarts", "DropInPaths",
		"InactiveEnterTimestampMonotonic", "ExecMainStartTimestampMonotonic")
	if err != nil {
		return serviceStatus{}, err
	}
	state := p.get("ActiveState")
	if state == "" {
		return serviceStatus{}, s.hostError(restore.HostCommand, "see whether systemctl status works by hand",
			"systemctl does not tell the state of %s", s.unit)
	}
	found := serviceStatus{active: isUp(state), output: fmt.Sprintf("%s is %s (%s)", s.unit, state, p.get("SubState")),
		exits: countExits(p), waits: isRestarting(p), inactive: p.since("InactiveEnterTimestampMonotonic")}
	if found.exits >= restore.EndsAgain {
		found.output += fmt.Sprintf(", and has ended %d times since it was started", found.exits)
	}
	file := dropIn(p)
	if _, err := os.Stat(file); isMissing(err) {
		found.open = file + " is gone"
	} else if err != nil {
		return serviceStatus{}, fmt.Errorf("%s: %w", s.member.Name, err)
	} else if !isDropInLoaded(p) {
		found.open = "systemd has not read " + file
	}
	return found, nil
}

// isRestarting reports whether the unit's process has ended and systemd will restart it.
func isRestarting(p properties) bool { return strings.HasPrefix(p.get("SubState"), "auto-restart") }

// countExits is countRestarts, but returns 0 once the unit's process has stayed up.
func countExits(p properties) int {
	isRunning := isUp(p.get("ActiveState")) && !isRestarting(p)
	if isRunning && p.since("ExecMainStartTimestampMonotonic") > fatal.SteadyAfter {
		return 0
	}
	return countRestarts(p)
}

// countRestarts returns how often the unit's process has ended by itself since it was started. systemd before 235 does
// not count this.
func countRestarts(p properties) int {
	n, _ := strconv.Atoi(p.get("NRestarts"))
	if p.get("SubState") == "auto-restart" {
		n++ // the next is still to come
	}
	return n
}

// dropIn returns the path of the drop-in that forbids starts, below the unit's own name even if an alias is configured.
func dropIn(p properties) string {
	return filepath.Join(systemUnits, p.get("Id")+".d", inhibitor)
}

func isDropInLoaded(p properties) bool {
	return slices.Contains(strings.Fields(p.get("DropInPaths")), dropIn(p))
}

func (s systemd) apply(ctx context.Context, a restore.Action) error {
	switch a {
	case restore.ActInhibit:
		return s.inhibit(ctx)
	case restore.ActStop:
		return s.stop(ctx)
	case restore.ActAllow:
		return s.allow(ctx)
	case restore.ActStart:
		return s.start(ctx)
	}
	return nil
}

// inhibit makes every start fail, also after a reboot. The drop-in asserts that it does not exist itself. So it works
// from the moment that systemd has read it until the file is removed, whatever systemd has read.
func (s systemd) inhibit(ctx context.Context) error {
	p, err := s.show(ctx, "Id", "LoadState", "DropInPaths")
	if err != nil {
		return err
	}
	if load := p.get("LoadState"); load != "loaded" {
		return s.hostError(restore.HostCommand, "see systemctl status "+s.unit, "unit %s is %s", s.unit, load)
	}
	file, isCurrent := dropIn(p), isDropInLoaded(p)
	if _, err := os.Stat(file); isMissing(err) {
		isCurrent = false // systemd may have an earlier one, and would report the unit as changed
		err = os.Mkdir(filepath.Dir(file), 0o755)
		if err == nil {
			err = dbfile.Sync(systemUnits)
		} else if errors.Is(err, os.ErrExist) {
			err = nil
		}
		if err == nil {
			err = writeFile(file, dropInText(file, s.run, s.member.Name))
		}
		if err != nil {
			return fmt.Errorf("%s: forbid starts of %s: %w", s.member.Name, s.unit, err)
		}
	} else if err != nil {
		return fmt.Errorf("%s: forbid starts of %s: %w", s.member.Name, s.unit, err)
	}
	if isCurrent {
		return nil
	}
	if _, err := s.systemctl(ctx, s.timeout(), "daemon-reload"); err != nil {
		return err
	}
	if p, err = s.show(ctx, "Id", "DropInPaths"); err != nil {
		return err
	}
	if !isDropInLoaded(p) {
		return s.hostError(restore.HostCommand, "see systemctl cat "+s.unit,
			"systemd does not read %s after a daemon-reload: starts of %s cannot be forbidden", file, s.unit)
	}
	return nil
}

func dropInText(file, run, member string) []byte {
	return fmt.Appendf(nil, `# requorum run %s is exchanging the data dir of member %s.
# Starts fail meanwhile, also after a reboot, so that etcd never runs on half of it.
# The same "requorum restore" again, or "requorum rollback", ends that and removes this file.
[Unit]
AssertPathExists=!%s
`, run, member, strings.ReplaceAll(file, "%", "%%"))
}

func (s systemd) allow(ctx context.Context) error {
	p, err := s.show(ctx, "Id", "DropInPaths")
	if err != nil {
		return err
	}
	file := dropIn(p)
	if err := os.Remove(file); isMissing(err) {
		if isDropInLoaded(p) { // an attempt before this one was cut off
			_, err = s.systemctl(ctx, s.timeout(), "daemon-reload")
			return err
		}
		return nil
	} else if err != nil {
		return fmt.Errorf("%s: allow starts of %s: %w", s.member.Name, s.unit, err)
	}
	if err := dbfile.Sync(filepath.Dir(file)); err != nil {
		return fmt.Errorf("%s: allow starts of %s: %w", s.member.Name, s.unit, err)
	}
	_ = os.Remove(filepath.Dir(file)) // unless it contains other drop-ins
	_, err = s.systemctl(ctx, s.timeout(), "daemon-reload")
	return err
}

// stop stops only this unit. Units that require it, such as agents, continue to run: the gate asks them.
func (s systemd) stop(ctx context.Context) error {
	p, err := s.show(ctx, "LoadState", "TimeoutStopUSec")
	if err != nil {
		return err
	}
	if p.get("LoadState") == "not-found" {
		return nil // its processes and ports are looked for in any case
	}
	if s.mayKill {
		var killer sync.WaitGroup
		defer killer.Wait()
		stopping, stopped := context.WithCancel(ctx)
		defer stopped()
		killer.Go(func() { s.killAfterGrace(stopping) })
	}
	limit := max(s.timeout(), parseSpan(p.get("TimeoutStopUSec"))+10*time.Second)
	for begun := time.Now(); ; {
		if _, err = s.systemctl(ctx, limit, "stop", "--job-mode=ignore-requirements", "--", s.unit); err == nil {
			return nil
		}
		// Someone who starts the unit at this moment cancels its stop. That start fails, as it is forbidden; the unit
		// may be down, or not.
		if p, lookErr := s.show(ctx, "ActiveState"); lookErr == nil && p.get("ActiveState") != "" &&
			!isUp(p.get("ActiveState")) {
			return nil
		}
		if time.Since(begun) > cancelTimeout {
			return err
		}
		if clock.Sleep(ctx, startPoll) != nil {
			return err
		}
	}
}

// killAfterGrace kills the unit's etcd once systemd has asked it to end. The unit's own stop commands are not cut
// short.
func (s systemd) killAfterGrace(ctx context.Context) {
	for clock.Sleep(ctx, killGrace) == nil {
		unit, err := s.show(ctx, "SubState", "MainPID")
		if err != nil || unit.get("SubState") != "stop-sigterm" {
			continue
		}
		running, _ := s.processes() // without them, the stop takes its time
		for _, p := range running {
			if isEtcd(p.Command) && strconv.Itoa(p.PID) == unit.get("MainPID") {
				_ = unix.Kill(p.PID, unix.SIGKILL) // it may have ended
			}
		}
		return
	}
}

// start starts the unit and waits until it is ready or has run for a while: without a quorum etcd is never ready. If
// etcd ends and systemd restarts it, it has [restore.EndsAgain] attempts. Outside of a run, the caller watches etcd.
func (s systemd) start(ctx context.Context) error {
	_, _ = s.systemctl(ctx, s.timeout(), "reset-failed", "--", s.unit) // it may not have failed
	if _, err := s.systemctl(ctx, s.timeout(), "start", "--no-block", "--", s.unit); err != nil {
		return err
	}
	begun, patience := time.Now(), s.readyTimeout()
	for {
		p, err := s.show(ctx, "ActiveState", "SubState", "Result", "Job", "MainPID", "NRestarts", "ConditionResult",
			"AssertResult", "ExecMainStatus")
		if err != nil {
			return err
		}
		state, queued := p.get("ActiveState"), p.get("Job") != "" && p.get("Job") != "0"
		took := time.Since(begun)
		switch {
		case state == "active":
			return nil
		case state == "activating" && s.run == "" && (p.get("MainPID") != "0" || isRestarting(p)):
			return nil
		case state == "activating" && p.get("MainPID") != "0" && !isRestarting(p) && took > patience:
			return nil
		case isRestarting(p) && countExits(p) >= restore.EndsAgain:
			return s.startError(ctx, fmt.Sprintf("it has ended %d times (%s), exit code %s", countExits(p),
				p.get("Result"),
				p.get("ExecMainStatus")))
		case state == "inactive" && !queued && p.get("AssertResult") == "no", state == "inactive" && !queued &&
			p.get("ConditionResult") == "no":
			return s.startError(ctx, "a condition of the unit is not met")
		case state == "failed" && !queued, state == "inactive" && !queued:
			return s.startError(ctx, fmt.Sprintf("it is %s (%s), exit code %s", state, p.get("Result"),
				p.get("ExecMainStatus")))
		case took > s.timeout():
			return s.startError(ctx, fmt.Sprintf("after %s it is still %s (%s)", s.timeout(), state, p.get("SubState")))
		}
		if err := clock.Sleep(ctx, startPoll); err != nil {
			return fmt.Errorf("%s: start: %w", s.member.Name, err)
		}
	}
}

// readyTimeout returns how long a start waits for a running etcd to be ready.
func (s systemd) readyTimeout() time.Duration {
	if j, err := s.ownJournal(); err == nil && j.Plan.Replace != nil && !j.Plan.Abandoned {
		return learnerTimeout
	}
	return startTimeout
}

// startError returns why the unit did not start, with etcd's last words.
func (s systemd) startError(ctx context.Context, why string) error {
	return s.hostError(restore.HostCommand, "see journalctl -u "+s.unit, "unit %s did not start: %s%s", s.unit, why,
		quoteEnd(s.findLastRun(ctx).End()))
}

// forecast reads the unit as systemd has it.
func (s systemd) forecast(ctx context.Context) (o startForecast) {
	p, err := s.show(ctx, "Id", "LoadState", "LoadError", "NeedDaemonReload", "UnitFileState", "BoundBy", "ExecStart",
		"ExecStartPre", "Environment", "EnvironmentFiles", "BindPaths", "BindReadOnlyPaths",
		"PassEnvironment", "UnsetEnvironment", "WorkingDirectory", "RootDirectory", "RootImage",
		"User", "Group", "DynamicUser", "FragmentPath", "DropInPaths")
	if err != nil {
		o.problem("service", "%v", err)
		return o
	}
	switch load := p.get("LoadState"); load {
	case "loaded":
	case "not-found":
		o.problem("service", "this machine has no unit %s: correct service.systemd of member %s", s.unit, s.member.Name)
		return o
	case "masked":
		o.problem("service", "unit %s is masked, so it cannot be started: systemctl unmask %s", s.unit, s.unit)
		return o
	default:
		o.problem("service", "unit %s is %s %s: see systemctl status %s", s.unit, load, p.get("LoadError"), s.unit)
		return o
	}
	if p.get("NeedDaemonReload") == "yes" {
		o.problem("service", "the files of unit %s were changed since systemd read them, so nobody knows how "+
			"it would be started: systemctl daemon-reload", s.unit)
	}
	if p.get("UnitFileState") == "transient" {
		o.problem("service", "unit %s is transient, so it is gone once it has stopped: give it a unit file", s.unit)
	}
	if state := p.get("UnitFileState"); state == "disabled" || state == "enabled-runtime" {
		o.warn(decide.BootCheck, "unit %s is %s, so nothing starts it after a reboot: systemctl enable %[1]s", s.unit, state)
	}
	if bound := p.get("BoundBy"); bound != "" {
		o.warn("service", "%s are bound to %s: systemd stops them with it, and does not start them again",
			bound, s.unit)
	}
	if err := unix.Access(systemUnits, unix.W_OK|unix.X_OK); err != nil {
		o.problem("permissions", "%s cannot be written to: %v; run requorum as root, or with sudo", systemUnits, err)
	}
	if p.get("DynamicUser") != "yes" {
		o.owner = s.ownerOf(ctx, p.get("User"), p.get("Group"))
	}
	if p.get("RootDirectory") == "" && p.get("RootImage") == "" {
		s.execStart(ctx, p, &o)
	}
	return o
}

// parseSpan parses a time as systemd writes it, such as "1min 30s". It returns 0 for an unknown form, and an hour for
// no limit.
func parseSpan(text string) time.Duration {
	if text == "infinity" {
		return time.Hour
	}
	var sum time.Duration
	for word := range strings.FieldsSeq(text) {
		i := strings.IndexFunc(word, func(r rune) bool { return (r < '0' || r > '9') && r != '.' })
		if i < 1 {
			return 0
		}
		n, err := strconv.ParseFloat(word[:i], 64)
		unit, known := map[string]time.Duration{"us": time.Microsecond, "ms": time.Millisecond, "s": time.Second,
			"min": time.Minute, "h": time.Hour, "d": 24 * time.Hour}[word[i:]]
		if err != nil || !known {
			return 0
		}
		sum += time.Duration(n * float64(unit))
	}
	return sum
}
