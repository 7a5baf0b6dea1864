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

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// systemd is a unit of the system's service manager.
type systemd struct {
	*memberDirs
	unit string
}

const (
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

// manager returns the client of systemd for the member's service.
func (d *memberDirs) manager() machine.Systemctl {
	return machine.Systemctl{Member: d.member.Name, Timeout: d.timeout()}
}

// show returns properties of the member's unit.
func (s systemd) show(ctx context.Context, names ...string) (machine.UnitProperties, error) {
	return s.manager().Show(ctx, s.unit, names...)
}

func (s systemd) status(ctx context.Context) (serviceStatus, error) {
	p, err := s.show(ctx, "Id", "ActiveState", "SubState", "Result", "NRestarts", "DropInPaths",
		"InactiveEnterTimestampMonotonic", "ExecMainStartTimestampMonotonic")
	if err != nil {
		return serviceStatus{}, err
	}
	state := p.Get("ActiveState")
	if state == "" {
		return serviceStatus{}, s.hostError(hostapi.HostCommand, "see whether systemctl status works by hand",
			"systemctl does not tell the state of %s", s.unit)
	}
	found := serviceStatus{active: p.IsUp(), output: fmt.Sprintf("%s is %s (%s)", s.unit, state, p.Get("SubState")),
		exits: countExits(p), waits: p.IsRestarting(), inactive: p.Since("InactiveEnterTimestampMonotonic")}
	if found.exits >= hostapi.EndsAgain {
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

// countExits returns how often the unit's process has ended by itself, or 0 once it has stayed up.
func countExits(p machine.UnitProperties) int {
	isRunning := p.IsUp() && !p.IsRestarting()
	if isRunning && p.Since("ExecMainStartTimestampMonotonic") > etcd.SteadyAfter {
		return 0
	}
	return p.CountRestarts()
}

// dropIn returns the path of the drop-in that forbids starts, below the unit's own name even if an alias is configured.
func dropIn(p machine.UnitProperties) string {
	return filepath.Join(machine.UnitDir, p.Get("Id")+".d", inhibitor)
}

func isDropInLoaded(p machine.UnitProperties) bool {
	return slices.Contains(strings.Fields(p.Get("DropInPaths")), dropIn(p))
}

func (s systemd) apply(ctx context.Context, a hostapi.Action) error {
	switch a {
	case hostapi.ActInhibit:
		return s.inhibit(ctx)
	case hostapi.ActStop:
		return s.stop(ctx)
	case hostapi.ActAllow:
		return s.allow(ctx)
	case hostapi.ActStart:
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
	if load := p.Get("LoadState"); load != "loaded" {
		return s.hostError(hostapi.HostCommand, "see systemctl status "+s.unit, "unit %s is %s", s.unit, load)
	}
	file, isCurrent := dropIn(p), isDropInLoaded(p)
	if _, err := os.Stat(file); isMissing(err) {
		isCurrent = false // systemd may have an earlier one, and would report the unit as changed
		err = os.Mkdir(filepath.Dir(file), 0o755)
		if err == nil {
			err = disk.Sync(machine.UnitDir)
		} else if errors.Is(err, os.ErrExist) {
			err = nil
		}
		if err == nil {
			err = disk.Replace(file, dropInText(file, s.run, s.member.Name), nil)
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
	if _, err := s.manager().Run(ctx, "daemon-reload"); err != nil {
		return err
	}
	if p, err = s.show(ctx, "Id", "DropInPaths"); err != nil {
		return err
	}
	if !isDropInLoaded(p) {
		return s.hostError(hostapi.HostCommand, "see systemctl cat "+s.unit,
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
# requorum may kill etcd to stop it sooner. That is no failure, so OnFailure= does not run.
[Service]
SuccessExitStatus=SIGKILL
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
			_, err = s.manager().Run(ctx, "daemon-reload")
			return err
		}
		return nil
	} else if err != nil {
		return fmt.Errorf("%s: allow starts of %s: %w", s.member.Name, s.unit, err)
	}
	if err := disk.Sync(filepath.Dir(file)); err != nil {
		return fmt.Errorf("%s: allow starts of %s: %w", s.member.Name, s.unit, err)
	}
	_ = os.Remove(filepath.Dir(file)) // unless it contains other drop-ins
	_, err = s.manager().Run(ctx, "daemon-reload")
	return err
}

// stop stops only this unit. Units that require it, such as agents, continue to run: the gate asks them.
func (s systemd) stop(ctx context.Context) error {
	p, err := s.show(ctx, "LoadState", "TimeoutStopUSec")
	if err != nil {
		return err
	}
	if p.Get("LoadState") == "not-found" {
		return nil // its processes and ports are looked for in any case
	}
	if s.mayKill {
		var killer sync.WaitGroup
		defer killer.Wait()
		stopping, stopped := context.WithCancel(ctx)
		defer stopped()
		killer.Go(func() { s.killAfterGrace(stopping) })
	}
	patient := s.manager()
	patient.Timeout = max(s.timeout(), machine.ParseSpan(p.Get("TimeoutStopUSec"))+10*time.Second)
	for begun := time.Now(); ; {
		if _, err = patient.Run(ctx, "stop", "--job-mode=ignore-requirements", "--", s.unit); err == nil {
			return nil
		}
		// Someone who starts the unit at this moment cancels its stop. That start fails, as it is forbidden; the unit
		// may be down, or not.
		now, lookErr := s.show(ctx, "ActiveState")
		if lookErr == nil && !now.IsUp() {
			return nil
		}
		if time.Since(begun) > cancelTimeout {
			return err
		}
		if timeout.Sleep(ctx, startPoll) != nil {
			return err
		}
	}
}

// killAfterGrace kills the unit's etcd once systemd has asked it to end. The unit's own stop commands are not cut
// short.
func (s systemd) killAfterGrace(ctx context.Context) {
	for timeout.Sleep(ctx, killGrace) == nil {
		unit, err := s.show(ctx, "SubState", "MainPID")
		if err != nil || unit.Get("SubState") != "stop-sigterm" {
			continue
		}
		running, _ := s.processes() // without them, the stop takes its time
		for _, p := range running {
			if machine.IsEtcd(p.Command) && strconv.Itoa(p.PID) == unit.Get("MainPID") {
				_ = unix.Kill(p.PID, unix.SIGKILL) // it may have ended
			}
		}
		return
	}
}

// start starts the unit and waits until it is ready or has run for a while: without a quorum etcd is never ready. If
// etcd ends and systemd restarts it, it has [hostapi.EndsAgain] attempts. Outside of a run, the caller watches etcd.
func (s systemd) start(ctx context.Context) error {
	if err := s.chownStateDirectory(ctx); err != nil {
		return err
	}
	_, _ = s.manager().Run(ctx, "reset-failed", "--", s.unit) // it may not have failed
	if _, err := s.manager().Run(ctx, "start", "--no-block", "--", s.unit); err != nil {
		return err
	}
	begun, limit := time.Now(), s.readyTimeout()
	for {
		p, err := s.show(ctx, "ActiveState", "SubState", "Result", "Job", "MainPID", "NRestarts", "ConditionResult",
			"AssertResult", "ExecMainStatus")
		if err != nil {
			return err
		}
		state, queued := p.Get("ActiveState"), p.Get("Job") != "" && p.Get("Job") != "0"
		took := time.Since(begun)
		switch {
		case state == "active":
			return nil
		case state == "activating" && s.run == "" && (p.Get("MainPID") != "0" || p.IsRestarting()):
			return nil
		case state == "activating" && p.Get("MainPID") != "0" && !p.IsRestarting() && took > limit:
			return nil
		case p.IsRestarting() && countExits(p) >= hostapi.EndsAgain:
			return s.startError(ctx, fmt.Sprintf("it has ended %d times (%s), exit code %s", countExits(p),
				p.Get("Result"),
				p.Get("ExecMainStatus")))
		case state == "inactive" && !queued && p.Get("AssertResult") == "no", state == "inactive" && !queued &&
			p.Get("ConditionResult") == "no":
			return s.startError(ctx, "a condition of the unit is not met")
		case state == "failed" && !queued, state == "inactive" && !queued:
			return s.startError(ctx, fmt.Sprintf("it is %s (%s), exit code %s", state, p.Get("Result"),
				p.Get("ExecMainStatus")))
		case took > s.timeout():
			return s.startError(ctx, fmt.Sprintf("after %s it is still %s (%s)", s.timeout(), state, p.Get("SubState")))
		}
		if err := timeout.Sleep(ctx, startPoll); err != nil {
			return fmt.Errorf("%s: start: %w", s.member.Name, err)
		}
	}
}

// stateRoot is where systemd keeps each StateDirectory. Tests replace it.
var stateRoot = "/var/lib"

// chownStateDirectory gives the unit's StateDirectory to the owner of the data dir inside it, if root has created it
// on a new machine. Otherwise systemd would give away all that it contains, also the files of the run.
func (s systemd) chownStateDirectory(ctx context.Context) error {
	data, statErr := os.Stat(s.data)
	if hasData := statErr == nil; !hasData || os.Geteuid() != 0 || !disk.IsInside(s.state, stateRoot) {
		return nil
	}
	p, err := s.show(ctx, "StateDirectory")
	if err != nil {
		return err
	}

	owner := machine.OwnerOfFile(data)
	for name := range strings.FieldsSeq(p.Get("StateDirectory")) {
		dir := filepath.Join(stateRoot, name)
		info, err := os.Lstat(dir)
		if err == nil && info.IsDir() && machine.OwnerOfFile(info).UID == 0 && disk.IsInside(s.state, dir) {
			if err := os.Lchown(dir, owner.UID, owner.GID); err != nil {
				return fmt.Errorf("%s: %w", s.member.Name, err)
			}
		}
	}
	return nil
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
	return s.hostError(hostapi.HostCommand, "see journalctl -u "+s.unit, "unit %s did not start: %s%s", s.unit, why,
		quoteEnd(s.findLastRun(ctx).End()))
}

func (s systemd) forecast(ctx context.Context) machine.Launch {
	return machine.LaunchOfUnit(ctx, s.manager(), s.unit, s.configuredPath)
}
