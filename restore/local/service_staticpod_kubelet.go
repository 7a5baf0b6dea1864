package local

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// This file handles a kubelet that does not follow its manifests at once.

const (
	// kubeletNotice is how long the kubelet gets to notice that a manifest is gone, so that it restarts nothing.
	kubeletNotice = time.Second
	// etcdGrace is how long etcd may take to shut down. It is the default of Kubernetes.
	etcdGrace = 30 * time.Second
	// podStartTimeout is how long the kubelet may take to start a pod. Its shortest back-off is 10 s.
	podStartTimeout = 5 * time.Second
	// podLogs has a file NAMESPACE_POD-NODE_UID/CONTAINER/RESTARTS.log for the last runs of each container.
	podLogs = "/var/log/pods"
)

// awaitEnd ends the pods whose manifests are held, and waits for that. The kubelet alone is not enough: it stops no pod
// until it has reached an API server once, and it waits 30 s for an API server that hangs without its etcd.
func (s staticPod) awaitEnd(ctx context.Context) error {
	limit := max(podTimeout, s.member.Service.Timeout)
	sent := map[int]syscall.Signal{}
	for begun := time.Now(); ; {
		u, err := s.findProcesses(ctx, serviceStatus{})
		if err != nil {
			return err
		}
		pods, err := s.heldProcesses(u.ports)
		if err != nil {
			return err
		}
		u.processes = slices.DeleteFunc(u.processes, func(p hostapi.Process) bool {
			return slices.ContainsFunc(pods, func(o hostapi.Process) bool { return o.PID == p.PID })
		})
		u.processes = append(u.processes, pods...)
		waited := time.Since(begun)
		switch {
		case u.stopped():
			return nil
		case waited > limit:
			return s.hostError(hostapi.HostRunning, "end that process, and run the same command again",
				"%s after its manifest was moved away: %s", limit, u)
		}
		for _, p := range u.processes {
			if signal := s.stopSignal(p, pods, waited); signal != 0 && signal != sent[p.PID] {
				sent[p.PID] = signal
				_ = syscall.Kill(p.PID, signal) // a process that stays is reported above
			}
		}
		if err := timeout.Sleep(ctx, podPoll); err != nil {
			return err
		}
	}
}

// stopSignal returns the signal for a process of the pods or a user of the data dir, or 0. Only etcd has data to save.
func (s staticPod) stopSignal(p hostapi.Process, pods []hostapi.Process, waited time.Duration) syscall.Signal {
	etcd, grace := machine.IsEtcd(p.Command), etcdGrace
	if s.mayKill {
		grace = kubeletNotice + killGrace
	}
	switch {
	case waited < kubeletNotice, !etcd && !slices.Contains(pods, p), machine.HasOtherNamespace(p.PID, "net"):
		return 0
	case etcd && waited < grace:
		return syscall.SIGTERM
	}
	return syscall.SIGKILL
}

// heldProcesses returns the processes of the held manifests. An etcd must also have one of the member's ports, because
// two servers with their settings in the environment have the same command line.
func (s staticPod) heldProcesses(ports []hostapi.Port) ([]hostapi.Process, error) {
	held, err := s.heldCompanions()
	if err != nil {
		return nil, err
	}
	pods := slices.Collect(maps.Values(held))
	if p, err := machine.ReadStaticPod(s.heldPath(s.manifest)); err == nil {
		pods = append(pods, p)
	}
	found, err := findPods(pods...)
	return slices.DeleteFunc(found, func(p hostapi.Process) bool {
		hasPort := slices.ContainsFunc(ports, func(port hostapi.Port) bool { return port.PID == p.PID })
		return machine.IsEtcd(p.Command) && !hasPort
	}), err
}

// findPods returns the first containers of pods in the host's network. A cluster inside containers, such as one of
// kind, can have the same command lines.
func findPods(pods ...machine.StaticPod) ([]hostapi.Process, error) {
	found, err := machine.FindPrograms(func(argv []string) string {
		for _, p := range pods {
			if p.IsFirstContainer(argv) {
				return "is what " + p.Metadata.Name + "'s manifest starts"
			}
		}
		return ""
	})
	return slices.DeleteFunc(found, func(p hostapi.Process) bool { return machine.HasOtherNamespace(p.PID, "net") }), err
}

// start moves manifests back, and makes the kubelet start their pods.
func (s staticPod) start(ctx context.Context, manifests ...string) error {
	var pods []machine.StaticPod
	for _, manifest := range manifests {
		if err := s.moveBack(manifest); err != nil {
			return err
		}
		p, err := machine.ReadStaticPod(manifest)
		if err != nil {
			return err
		}
		pods = append(pods, p)
	}
	return s.hurryKubelet(ctx, podLogs, pods)
}

// hurryKubelet restarts the kubelet if a pod does not start. The kubelet delays a container that has crashed by up to
// five minutes, also if its manifest was away, and forgets that only by a restart. So it gets no time for a container
// whose logs show a crash. Running containers are not affected. Without the systemd unit, the pod starts when the delay
// ends.
func (s staticPod) hurryKubelet(ctx context.Context, logs string, pods []machine.StaticPod) error {
	if len(pods) == 0 || !s.controlKubelet(ctx, "is-active") {
		return nil
	}
	hasCrashed := func(p machine.StaticPod) bool {
		starts, _ := findNewestLog(p, logs)
		return starts > 1
	}

	for begun := time.Now(); ; {
		waiting, err := s.findWaiting(pods)
		if len(waiting) == 0 || err != nil {
			return err
		}
		if slices.ContainsFunc(waiting, hasCrashed) || time.Since(begun) >= podStartTimeout {
			s.controlKubelet(ctx, "restart")
			return context.Cause(ctx)
		}
		if err := timeout.Sleep(ctx, podPoll); err != nil {
			return err
		}
	}
}

// findWaiting returns the pods that have no process.
func (s staticPod) findWaiting(pods []machine.StaticPod) (waiting []machine.StaticPod, _ error) {
	for _, p := range pods {
		runs, err := s.runs(p)
		if err != nil {
			return nil, err
		}
		if !runs {
			waiting = append(waiting, p)
		}
	}
	return waiting, nil
}

// controlKubelet reports whether a command of systemctl succeeds for the kubelet's unit.
func (s staticPod) controlKubelet(ctx context.Context, verb string) bool {
	_, err := s.manager().Run(ctx, verb, "kubelet")
	return err == nil
}

// runs reports whether a pod has a process.
func (s staticPod) runs(p machine.StaticPod) (bool, error) {
	found, err := findPods(p)
	if err == nil && len(found) == 0 && p.Etcd() != nil { // a shell may have started it
		found, err = s.processes()
	}
	return len(found) > 0, err
}

// countExits returns how often etcd's container has ended, and its last log below logs. The kubelet counts for the
// pod's whole life, so the result is 0 while etcd runs, and if that is unknown. The ends before a run that has served
// do not count either.
func (s staticPod) countExits(ctx context.Context, logs string) (exits int, log string) {
	p, err := machine.ReadStaticPod(s.manifest)
	if err != nil || p.Etcd() == nil {
		return 0, ""
	}
	exits, log = findNewestLog(p, logs)
	if runs, err := s.runs(p); runs || err != nil {
		return 0, ""
	}
	if ports, err := machine.Listening(ctx, nil, s.member.PeerURL, s.member.ClientURL); len(ports) > 0 || err != nil {
		return 0, "" // this user may not see the process
	}
	if readPodLog(log).WasEndedWhileServing() {
		return 1, log
	}
	return exits, log
}

// findNewestLog returns how often the pod's etcd, or else its first container, was started, and its last log below
// logs, or "".
func findNewestLog(p machine.StaticPod, logs string) (starts int, log string) {
	if len(p.Spec.Containers) == 0 {
		return 0, ""
	}
	container := cmp.Or(p.Etcd(), &p.Spec.Containers[0])

	dir := filepath.Join(logs, cmp.Or(p.Metadata.Namespace, "default")+"_"+p.Metadata.Name)
	files, _ := filepath.Glob(filepath.Join(globQuote(dir)+"-*", globQuote(container.Name), "*.log")) // it is quoted
	var newest time.Time
	for _, file := range files {
		restarts, err := strconv.Atoi(strings.TrimSuffix(filepath.Base(file), ".log"))
		// An empty log is that of a container that is about to start.
		if info, serr := os.Stat(file); err == nil && serr == nil && info.Size() > 0 && !info.ModTime().Before(newest) {
			starts, log, newest = restarts+1, file, info.ModTime()
		}
	}
	return starts, log
}

var _ loggingService = staticPod{}

func (s staticPod) lastRun(ctx context.Context) endedRun { return s.readLastRun(ctx, podLogs) }

func (s staticPod) presentOutput(context.Context) []string {
	p, err := machine.ReadStaticPod(s.manifest)
	if err != nil || p.Etcd() == nil {
		return nil
	}
	_, log := findNewestLog(p, podLogs)
	return readPodLog(log).Output
}

// readLastRun reads the last log below logs, unless etcd runs.
func (s staticPod) readLastRun(ctx context.Context, logs string) endedRun {
	_, log := s.countExits(ctx, logs)
	return readPodLog(log)
}

// readPodLog reads the log of a container, unless its path is "". Each line has a time, a stream, a tag and the text.
func readPodLog(log string) endedRun {
	if log == "" {
		return endedRun{}
	}
	run := readLogFile(machine.Account{}, log)
	for i, line := range run.Output {
		var ofDocker struct{ Log string } // with cri-dockerd
		if json.Unmarshal([]byte(line), &ofDocker) == nil {
			run.Output[i] = ofDocker.Log
		} else if fields := strings.SplitN(line, " ", 4); len(fields) == 4 {
			run.Output[i] = fields[3]
		}
	}
	return run
}
