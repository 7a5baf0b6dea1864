package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// exitPoll is how often a stop checks whether a process has ended.
const exitPoll = 20 * time.Millisecond

// startOnly is a start command without commands for stop and status. Its etcd is found by the data dir, and is stopped
// by SIGTERM.
type startOnly struct{ commands }

func (s startOnly) status(context.Context) (serviceStatus, error) {
	servers, err := s.findServers()
	return serviceStatus{active: len(servers) > 0}, err
}

func (s startOnly) apply(ctx context.Context, a hostapi.Action) error {
	if a != hostapi.ActStop {
		return s.commands.apply(ctx, a)
	}

	servers, err := s.findServers()
	if err != nil {
		return err
	}
	for _, pid := range servers {
		if err := s.terminate(ctx, pid); err != nil {
			return err
		}
	}
	return nil
}

// terminate asks a process to end, and waits until it has.
func (s startOnly) terminate(ctx context.Context, pid int) error {
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil && !errors.Is(err, syscall.ESRCH) {
		return s.hostError(hostapi.HostRunning, "stop it by hand and run the same command again",
			"stop etcd, process %d: %v", pid, err)
	}

	for begun := time.Now(); machine.IsAlive(pid); {
		if time.Since(begun) > s.timeout() {
			return s.hostError(hostapi.HostRunning, "end it with kill -KILL, and run the same command again",
				"etcd, process %d, did not end within %s", pid, s.timeout())
		}
		if err := timeout.Sleep(ctx, exitPoll); err != nil {
			return fmt.Errorf("%s: stop: %w", s.member.Name, err)
		}
	}
	return nil
}

// findServers returns the processes of the member's etcd. Other programs that use the data dir do not count, and
// neither does an etcd in a container.
func (s startOnly) findServers() ([]int, error) {
	users, err := s.processes()
	if err != nil {
		return nil, fmt.Errorf("%s: look for processes: %w", s.member.Name, err)
	}
	all, err := machine.FindServerProcesses()
	if err != nil {
		return nil, fmt.Errorf("%s: look for processes: %w", s.member.Name, err)
	}

	var servers []int
	for _, found := range slices.Concat(users, all) {
		proc, isTrusted := machine.ReadProcess(found.PID, s.isOwnedBy)
		if !isTrusted || !machine.IsServerProcess(proc) || machine.HasOtherNamespace(proc.PID, "pid") {
			continue
		}

		isOfMember := slices.Contains(users, found) || s.isDataDirOf(proc)
		if isOfMember && !slices.Contains(servers, proc.PID) {
			servers = append(servers, proc.PID)
		}
	}
	return servers, nil
}

// findOutputFile returns [hostapi.State].OutputFile.
func (d *memberDirs) findOutputFile(running []hostapi.Process) (path string) {
	if _, isStartOnly := d.service().(startOnly); !isStartOnly || len(running) != 1 {
		return ""
	}

	machine.OpenFiles(running[0].PID, func(fd, target string) bool {
		if fd == "2" {
			path = target
		}
		return path != ""
	})
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // such as a pipe, or /dev/null
		return ""
	}
	return path
}

// isDataDirOf reports whether the settings of an etcd name the member's data dir, also in a config file or by default.
// That finds an etcd which has not opened its files yet.
func (s startOnly) isDataDirOf(proc machine.Process) bool {
	named := machine.FlagsOfProcess(proc, machine.AsFound).DataDir
	if named == "" || proc.Root != "" { // there, paths mean other places
		return false
	}
	real, err := resolveLinks(named)
	return err == nil && real == s.data
}
