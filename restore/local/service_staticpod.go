package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// staticPod is a pod that the kubelet runs for as long as its manifest is in the directory that it watches.
//
// To stop it, the manifest is moved into the state directory, under its own name and HeldSuffix, and back to start it.
// It is copied, made durable and only then removed, so that at every moment one of the two places has it. The kubelet
// ignores names that begin with a dot: writeFile's temporary files are never run.
type staticPod struct {
	*memberDirs
	manifest string
}

const (
	// A held manifest gets this suffix if another manifest was put in its place.
	replacedSuffix = ".replaced"
	// podTimeout is how long a pod may take to end: the kubelet checks every 20 s if it gets no notification, and
	// grants 30 s.
	podTimeout = 2 * time.Minute
	// resumeTimeout is how long to wait for kube-apiserver to listen.
	resumeTimeout = time.Minute
	podPoll       = 200 * time.Millisecond
)

// companions are the programs of a control plane that must not see etcd change. The API server is the first.
var companions = []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"}

func (s staticPod) heldPath(manifest string) string {
	return filepath.Join(s.state, filepath.Base(manifest)+machine.HeldSuffix)
}

// status is active if the manifest is in place and a kubelet runs, which starts the pod sooner or later. Otherwise the
// pod's process is searched.
func (s staticPod) status(ctx context.Context) (serviceStatus, error) {
	_, err := os.Stat(s.manifest)
	if isMissing(err) {
		return serviceStatus{output: s.manifest + " is not in place"}, nil
	}
	kubelet := false
	if err == nil {
		kubelet, err = kubeletRuns()
	}
	if err != nil {
		return serviceStatus{}, fmt.Errorf("%s: %w", s.member.Name, err)
	}
	found := serviceStatus{active: kubelet, output: s.manifest + " is in place", open: s.manifest + " is in place"}
	if exits, log := s.countExits(ctx, podLogs); kubelet && exits > 0 {
		found.exits = exits
		found.output += ", and etcd's last log is " + log
	}
	return found, nil
}

func kubeletRuns() (bool, error) {
	found, err := machine.FindPrograms(func(argv []string) string {
		if filepath.Base(argv[0]) == "kubelet" {
			return "is the kubelet"
		}
		return ""
	})
	return slices.ContainsFunc(found, func(p hostapi.Process) bool {
		_, ok := machine.ReadProcess(p.PID, nil)
		return ok
	}), err
}

func (s staticPod) apply(ctx context.Context, a hostapi.Action) error {
	var err error
	switch a {
	case hostapi.ActInhibit:
		err = s.inhibit()
	case hostapi.ActStop:
		err = s.stop(ctx)
	case hostapi.ActAllow:
		err = s.allow()
	case hostapi.ActStart:
		err = s.start(ctx, s.manifest)
	case hostapi.ActResume:
		err = s.resume(ctx)
	}
	var known *hostapi.HostError
	if err != nil && !errors.As(err, &known) {
		err = fmt.Errorf("%s: %s: %w", s.member.Name, a, err)
	}
	return err
}

// inhibit moves the manifests away, those of etcd's clients first.
func (s staticPod) inhibit() error {
	clients, err := s.companions()
	if err != nil {
		return err
	}
	for _, c := range append(clients, s.manifest) {
		if err := s.moveAway(c); err != nil {
			return err
		}
	}
	return nil
}

// companions returns the manifests of the control plane's other programs in the same directory.
func (s staticPod) companions() ([]string, error) {
	entries, err := os.ReadDir(filepath.Dir(s.manifest))
	if err != nil {
		return nil, err
	}
	var found []string
	for _, e := range entries {
		path := filepath.Join(filepath.Dir(s.manifest), e.Name())
		if path == s.manifest || strings.HasPrefix(e.Name(), ".") || e.IsDir() {
			continue
		}
		if pod, err := machine.ReadStaticPod(path); err == nil && (slices.Contains(companions, pod.Program()) ||
			s.isCopy(pod)) {
			found = append(found, path)
		}
	}
	return found, nil
}

// isCopy reports whether a pod runs etcd on the member's data dir.
func (s staticPod) isCopy(p machine.StaticPod) bool {
	c := p.Etcd()
	if c == nil {
		return false
	}
	return p.HostPath(c, c.DataDir()) == filepath.Clean(s.member.DataDir)
}

// moveAway moves a manifest into the state directory.
func (s staticPod) moveAway(manifest string) error {
	data, err := os.ReadFile(manifest)
	held := s.heldPath(manifest)
	if isMissing(err) {
		if _, herr := os.Stat(held); herr != nil && manifest == s.manifest {
			return s.hostError(hostapi.HostChanged, "bring it back",
				"%s is not there, and not held in %s either", manifest,
				s.state)
		}
		return nil
	}
	if err != nil {
		return err
	}
	info, err := os.Stat(manifest)
	if err != nil {
		return err
	}
	before, err := os.ReadFile(held)
	switch {
	case err == nil && !bytes.Equal(before, data): // a new one was written meanwhile: it counts, and both are kept
		if err := os.Rename(held, held+replacedSuffix); err != nil {
			return err
		}
	case err != nil && !isMissing(err):
		return err
	}
	if err := disk.Replace(held, data, disk.AccessLike(info)); err != nil {
		return err
	}
	if err := os.Remove(manifest); err != nil && !isMissing(err) {
		return err
	}
	return disk.Sync(filepath.Dir(manifest))
}

// moveBack moves a manifest back, unless a new one is in its place.
func (s staticPod) moveBack(manifest string) error {
	held := s.heldPath(manifest)
	data, err := os.ReadFile(held)
	if isMissing(err) {
		if _, err := os.Stat(manifest); isMissing(err) && manifest == s.manifest {
			return s.hostError(hostapi.HostChanged, "bring it back, and run the same command again",
				"%s is not there, and not held in %s either", manifest, s.state)
		} else if err != nil && !isMissing(err) {
			return err
		}
		return nil
	}
	if err != nil {
		return err
	}
	info, err := os.Stat(held)
	if err != nil {
		return err
	}
	now, err := os.ReadFile(manifest)
	switch {
	case isMissing(err):
		if err := disk.Replace(manifest, data, disk.AccessLike(info)); err != nil {
			return err
		}
	case err != nil:
		return err
	case !bytes.Equal(now, data):
		if err := os.Rename(held, held+replacedSuffix); err != nil {
			return err
		}
		return disk.Sync(s.state)
	}
	if err := os.Remove(held); err != nil {
		return err
	}
	return disk.Sync(s.state)
}

// stop ends the pods. Their manifests can be back since the inhibition: a rollback allows starts, and then completes an
// interrupted stop.
func (s staticPod) stop(ctx context.Context) error {
	if err := s.inhibit(); err != nil {
		return err
	}
	return s.awaitEnd(ctx)
}

// heldCompanions returns the moved manifests other than the member's own, by their original paths.
func (s staticPod) heldCompanions() (map[string]machine.StaticPod, error) {
	files, err := filepath.Glob(filepath.Join(globQuote(s.state), "*"+machine.HeldSuffix))
	if err != nil {
		return nil, err
	}
	found := map[string]machine.StaticPod{}
	for _, file := range files {
		path := filepath.Join(filepath.Dir(s.manifest), strings.TrimSuffix(filepath.Base(file), machine.HeldSuffix))
		if path == s.manifest {
			continue
		}
		if found[path], err = machine.ReadStaticPod(file); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// findHalted returns the programs of the control plane that are held, and have no process in the host's network, with
// any arguments. It leaves out what is unknown.
func (s staticPod) findHalted() (halted []string) {
	held, _ := s.heldCompanions()
	for path, pod := range held {
		program := pod.Program()
		_, err := os.Lstat(path)
		if !isMissing(err) || !slices.Contains(companions, program) {
			continue
		}

		running, err := machine.FindPrograms(func(argv []string) string {
			if filepath.Base(argv[0]) == program || pod.IsFirstContainer(argv) {
				return "is " + program
			}
			return ""
		})
		isHere := func(p hostapi.Process) bool { return !machine.HasOtherNamespace(p.PID, "net") }
		if err == nil && !slices.ContainsFunc(running, isHere) {
			halted = append(halted, program)
		}
	}
	slices.Sort(halted)
	return halted
}

// allow starts etcd again if the old data dir is in place, after a rollback. A new member waits for its start. If there
// was no old member, the manifest stays away: the kubelet would start an empty member at once.
func (s staticPod) allow() error {
	j, err := s.ownJournal()
	if err != nil {
		return err
	}
	where, _, err := judgePlace(j.Here)
	if err != nil {
		return err
	}
	if _, err := os.Stat(s.manifest); isMissing(err) && (where != hostapi.PlaceOld || !s.hasMember()) {
		return nil
	}
	return s.moveBack(s.manifest)
}

// resume starts all programs of the control plane together, as a boot does. A copy of etcd's manifest stays held,
// because the kubelet would replace the running etcd with it.
func (s staticPod) resume(ctx context.Context) error {
	held, err := s.heldCompanions()
	if err != nil {
		return err
	}
	maps.DeleteFunc(held, func(_ string, p machine.StaticPod) bool { return s.isCopy(p) })

	if err := s.start(ctx, slices.Sorted(maps.Keys(held))...); err != nil {
		return err
	}
	for _, pod := range held {
		if pod.Program() == companions[0] {
			return s.awaitAPIServer(ctx, pod)
		}
	}
	return nil
}

// awaitAPIServer waits for an API server to listen, for a limited time. Its clients retry by themselves.
func (s staticPod) awaitAPIServer(ctx context.Context, server machine.StaticPod) error {
	url := "https://0.0.0.0:" + server.Port() // whatever address it listens on
	deadline := time.Now().Add(resumeTimeout)
	for time.Now().Before(deadline) {
		if ports, err := machine.Listening(ctx, nil, url); err != nil || len(ports) > 0 {
			return err
		}
		if err := timeout.Sleep(ctx, podPoll); err != nil {
			return err
		}
	}
	return nil
}

// forecast reads the manifest, wherever it is.
func (s staticPod) forecast(context.Context) (o machine.Launch) {
	path := s.manifest
	if _, err := os.Stat(path); isMissing(err) {
		path = s.heldPath(s.manifest)
	}
	p, err := machine.ReadStaticPod(path)
	switch {
	case isMissing(err):
		o.AddProblem(hostapi.ServiceCheck, "%s is not there: correct service.static_pod of member %s, or bring the manifest "+
			"back; if the pod is to stay stopped, put it at %s, where a restore keeps it", s.manifest, s.member.Name,
			s.heldPath(s.manifest))
		return o
	case err != nil:
		o.AddProblem(hostapi.ServiceCheck, "%v", err)
		return o
	}
	clients, err := s.companions()
	if err != nil {
		o.AddProblem(hostapi.ServiceCheck, "%v", err)
	}
	for _, m := range clients {
		if other, err := machine.ReadStaticPod(m); err == nil && s.isCopy(other) {
			o.AddWarning(hostapi.ServiceCheck,
				"%s runs the same etcd as %s, because the kubelet runs every file there: a restore "+
					"moves it to %s, and does not bring it back", m, s.manifest, s.heldPath(m))
		}
	}
	for _, m := range append(clients, s.manifest) {
		if info, err := os.Lstat(m); err == nil && !info.Mode().IsRegular() {
			o.AddProblem(hostapi.ServiceCheck, "%s is no plain file but %s: a restore could not bring it back as it is; put "+
				"the manifest itself there", m, info.Mode().Type())
		}
	}
	for _, dir := range []string{filepath.Dir(s.manifest), filepath.Dir(s.state)} {
		if err := unix.Access(dir, unix.W_OK|unix.X_OK); err != nil {
			o.AddProblem(hostapi.PermissionsCheck, "%s cannot be written to: %v; run requorum as root, or with sudo", dir, err)
		}
	}
	if runs, err := kubeletRuns(); err == nil && !runs {
		o.AddWarning(hostapi.ServiceCheck,
			"no kubelet runs here: it must by the time that a restore comes to the step start, and "+
				"before if the pod still runs: systemctl status kubelet")
	}
	c := p.Etcd()
	if c == nil {
		o.AddProblem(hostapi.ServiceCheck, "%s has no container that runs etcd", path)
		return o
	}
	if dir := c.DataDir(); dir != "" && p.HostPath(c, dir) == "" {
		o.AddProblem(hostapi.FlagsCheck, "data dir %s of %s is on no hostPath of the pod: what a restore puts on the host "+
			"would not be there", dir, path)
	}
	o.AddPod(p, s.manifest, s.configuredPath)
	return o
}
