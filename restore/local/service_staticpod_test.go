//go:build linux

package local

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// kubeadm's manifest, shortened.
const etcdManifest = `apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
spec:
  containers:
  - command:
    - etcd
    - --advertise-client-urls=https://10.0.0.1:2379
    - --cert-file=/etc/kubernetes/pki/etcd/server.crt
    - --data-dir=/var/lib/etcd
    - --experimental-initial-corrupt-check=true
    - --initial-cluster=cp1=https://10.0.0.1:2380
    - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379
    - --name=$(NODE)
    env:
    - name: NODE
      value: cp1
    - name: ETCD_WAL_DIR
      value: /var/lib/etcd/wal
    image: registry.example.com/etcd:3.5.15-0
    name: etcd
    volumeMounts:
    - mountPath: /var/lib/etcd
      name: etcd-data
    - mountPath: /etc/kubernetes/pki/etcd
      name: etcd-certs
  hostNetwork: true
  securityContext:
    runAsUser: 995
    seccompProfile: {type: RuntimeDefault}
  volumes:
  - hostPath: {path: /etc/kubernetes/pki/etcd, type: DirectoryOrCreate}
    name: etcd-certs
  - hostPath:
      path: /data/etcd
      type: DirectoryOrCreate
    name: etcd-data
`

// clientManifest is that of a program which listens on a port.
func clientManifest(name string, port int) string {
	return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %[1]s}\nspec:\n  containers:\n  - "+
		"command: [%[1]s, --secure-port=%[2]d]\n    name: %[1]s\n", name, port)
}

// newPods is a rig whose member is a static pod beside a control plane. The kubelet does nothing; the API server seems
// to listen all the time.
func newPods(t *testing.T) (*rig, string, map[string]string) {
	t.Helper()
	r := newRig(t, t.TempDir())
	dir := t.TempDir()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	fakeProgram(t, "systemctl", "exit 1")
	startSleep(t, []string{"kubelet", "600"})
	port := l.Addr().(*net.TCPAddr).Port
	r.member.Service = hostapi.Service{StaticPod: filepath.Join(dir, "etcd.yaml")}
	files := map[string]string{"etcd.yaml": etcdManifest, "other.yaml": clientManifest("nginx", 80),
		"kube-proxy.txt": "no manifest", ".kube-apiserver.yaml": clientManifest("kube-apiserver", port)}
	for _, name := range companions {
		files[name+".yaml"] = clientManifest(name, port)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o640); err != nil {
			t.Fatal(err)
		}
	}
	r.old()
	return r, dir, files
}

func names(t *testing.T, dir string) (all []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

// expect fails the test unless the manifests dir contains exactly these files, as they were.
func expect(t *testing.T, what, dir string, files map[string]string, gone ...string) {
	t.Helper()
	var want []string
	for name := range files {
		if !slices.Contains(gone, name) {
			want = append(want, name)
		}
	}
	slices.Sort(want)
	if got := names(t, dir); !slices.Equal(got, want) {
		t.Fatalf("%s: the manifests directory holds %v, not %v", what, got, want)
	}
	for _, name := range want {
		path := filepath.Join(dir, name)
		data, err := os.ReadFile(path)
		info, serr := os.Stat(path)
		if err != nil || serr != nil || string(data) != files[name] || info.Mode().Perm() != 0o640 {
			t.Errorf("%s: %s is not as it was: %v %v %v\n%s", what, name, err, serr, info.Mode(), data)
		}
	}
}

// etcd's manifest and its clients' are away from the inhibition on; etcd's comes back to be started, theirs once etcd
// is proven, and after a rollback everything is as it was. Each request may come twice.
func TestManifestsMove(t *testing.T) {
	clients := []string{"kube-apiserver.yaml", "kube-controller-manager.yaml", "kube-scheduler.yaml"}
	all := append([]string{"etcd.yaml"}, clients...)
	t.Run("restore", func(t *testing.T) {
		r, dir, files := newPods(t)
		if s := r.state(); !s.Active {
			t.Error("a pod whose manifest is in place counts as stopped")
		}
		r.must(hostapi.ActLock)
		if err := r.stage(plain); err != nil {
			t.Fatal(err)
		}
		r.must(hostapi.ActInhibit, hostapi.ActInhibit, hostapi.ActStop, hostapi.ActStop)
		expect(t, "stopped", dir, files, all...)
		r.must(hostapi.ActExchange, hostapi.ActAllow, hostapi.ActAllow)
		expect(t, "allowed", dir, files, all...) // the new member waits for its start
		r.must(hostapi.ActStart, hostapi.ActStart)
		expect(t, "started", dir, files, clients...)
		if s := r.state(); !s.Opened() {
			t.Error("the manifest came back before the intent to start was written down")
		}
		r.must(hostapi.ActResume, hostapi.ActResume, hostapi.ActUnlock)
		expect(t, "resumed", dir, files)
	})
	t.Run("rollback to nothing", func(t *testing.T) {
		need.Root(t) // the new data dir gets the owner that the manifest names
		r, dir, files := newPods(t)
		if err := os.RemoveAll(r.member.DataDir); err != nil {
			t.Fatal(err)
		}
		r.must(hostapi.ActLock)
		if err := r.stage(plain); err != nil {
			t.Fatal(err)
		}
		r.must(hostapi.ActInhibit, hostapi.ActStop, hostapi.ActExchange, hostapi.ActRevert, hostapi.ActDiscard,
			hostapi.ActAllow, hostapi.ActResume)
		expect(t, "rolled back", dir, files, "etcd.yaml") // the kubelet would begin an empty member
		if s := r.state(); s.Journal.Here.WasRunning {
			t.Error("a pod that never had a database counts as having run")
		}
		if err := r.stage(plain); err != nil {
			t.Fatal(err)
		}
		r.must(hostapi.ActInhibit, hostapi.ActStop, hostapi.ActExchange, hostapi.ActAllow, hostapi.ActStart,
			hostapi.ActResume)
		expect(t, "restored after all", dir, files)
	})
	t.Run("rollback", func(t *testing.T) {
		r, dir, files := newPods(t)
		r.must(hostapi.ActLock)
		if err := r.stage(plain); err != nil {
			t.Fatal(err)
		}
		r.must(hostapi.ActInhibit, hostapi.ActStop, hostapi.ActExchange, hostapi.ActRevert, hostapi.ActDiscard,
			hostapi.ActAllow)
		expect(t, "allowed", dir, files, clients...) // whether or not it ran before
		r.must(hostapi.ActResume, hostapi.ActUnlock)
		expect(t, "rolled back", dir, files)
	})
}

// The kubelet runs every file in its directory, so a copy of etcd's manifest is taken away, and stays away.
// etcd's manifest comes back at the start even if etcd runs already.
func TestCopyOfManifest(t *testing.T) {
	r, dir, files := newPods(t)
	files["etcd.yaml.bak"] = strings.ReplaceAll(etcdManifest, "/data/etcd", r.member.DataDir)
	if err := os.WriteFile(filepath.Join(dir, "etcd.yaml.bak"), []byte(files["etcd.yaml.bak"]), 0o640); err != nil {
		t.Fatal(err)
	}
	p, err := newMemberDirs(r.member, r.run)
	if err != nil {
		t.Fatal(err)
	}
	problems := staticPod{p, r.member.Service.StaticPod}.forecast(t.Context()).Problems
	if !slices.ContainsFunc(problems, func(p hostapi.Problem) bool {
		return p.Warn && strings.Contains(p.Detail, "etcd.yaml.bak runs the same etcd") &&
			strings.Contains(p.Detail, r.pod().heldPath("etcd.yaml.bak"))
	}) {
		t.Errorf("nobody is warned of the copy: %+v", problems)
	}
	r.must(hostapi.ActLock)
	if err := r.stage(plain); err != nil {
		t.Fatal(err)
	}
	r.must(hostapi.ActInhibit, hostapi.ActStop, hostapi.ActExchange, hostapi.ActAllow)
	clients := []string{"etcd.yaml.bak", "kube-apiserver.yaml", "kube-controller-manager.yaml", "kube-scheduler.yaml"}
	expect(t, "stopped", dir, files, append(clients, "etcd.yaml")...)
	r.useDatabase()
	r.must(hostapi.ActStart)
	expect(t, "started", dir, files, clients...)
	r.must(hostapi.ActResume)
	expect(t, "resumed", dir, files, "etcd.yaml.bak")
	if kept, err := os.ReadFile(r.pod().heldPath("etcd.yaml.bak")); string(kept) != files["etcd.yaml.bak"] {
		t.Errorf("the copy is lost: %v", err)
	}
}

// A program counts as halted only while its manifest is away, and no process has its name.
func TestHaltedPrograms(t *testing.T) {
	r, dir, files := newPods(t)
	expectHalted := func(when string, want ...string) {
		t.Helper()
		if got := r.pod().findHalted(); !slices.Equal(got, want) {
			t.Errorf("%s: %v are halted, want %v", when, got, want)
		}
	}
	expectHalted("before the stop")

	r.must(hostapi.ActLock, hostapi.ActInhibit, hostapi.ActStop)
	expectHalted("after the stop", companions...)

	runAs(t, t.TempDir(), "kube-controller-manager")
	const scheduler = "kube-scheduler.yaml"
	if err := os.WriteFile(filepath.Join(dir, scheduler), []byte(files[scheduler]), 0o640); err != nil {
		t.Fatal(err)
	}
	expectHalted("after starts by others", "kube-apiserver")
}

// useDatabase starts a process that has the member's database open, like its etcd, until the test ends.
func (r *rig) useDatabase() *exec.Cmd {
	r.t.Helper()
	db, err := os.Open(filepath.Join(r.member.DataDir, "member", "snap", "db"))
	if err != nil {
		r.t.Fatal(err)
	}
	defer db.Close()
	return startSleep(r.t, []string{"etcd", "600"}, db)
}

// startSleep runs sleep with a command line and open files, until the test ends.
func startSleep(t *testing.T, argv []string, open ...*os.File) *exec.Cmd {
	t.Helper()
	c := &exec.Cmd{Path: "/bin/sleep", Args: argv, ExtraFiles: open}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Process.Kill()
		_ = c.Wait() // it was killed
	})

	awaitCommandLine(t, c)
	return c
}

// awaitCommandLine waits until a process can be found by its arguments. Start returns before Linux shows them.
func awaitCommandLine(t *testing.T, c *exec.Cmd) {
	t.Helper()
	err := eventually(func() error {
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", c.Process.Pid))
		if err == nil && len(line) == 0 {
			return fmt.Errorf("%s shows no command line", c.Path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// runAs starts a process with the name of a component, and writes a manifest for it.
func runAs(t *testing.T, dir, component string, open ...*os.File) (pid int) {
	t.Helper()
	seconds := fmt.Sprint("600.", os.Getpid()) // no other process has this command line
	c := startSleep(t, []string{component, seconds}, open...)

	text := fmt.Sprintf("kind: Pod\nspec: {containers: [{command: [%s, '%s']}]}\n", component, seconds)
	if err := os.WriteFile(filepath.Join(dir, component+".yaml"), []byte(text), 0o640); err != nil {
		t.Fatal(err)
	}
	return c.Process.Pid
}

// A kubelet that has reached no API server stops no pod. requorum ends etcd and its clients, and no other program.
func TestPodsEndWithoutKubelet(t *testing.T) {
	r, dir, _ := newPods(t)
	db, err := os.Open(filepath.Join(r.member.DataDir, "member", "snap", "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	etcd, server, other := runAs(t, dir, "etcd", db), runAs(t, dir, "kube-apiserver"), runAs(t, dir, "etcd")
	if err := syscall.Kill(server, syscall.SIGSTOP); err != nil { // it hangs
		t.Fatal(err)
	}
	r.must(hostapi.ActLock, hostapi.ActInhibit, hostapi.ActStop)
	if machine.IsAlive(etcd) || machine.IsAlive(server) || !machine.IsAlive(other) {
		t.Errorf("alive: etcd %v, the API server %v, another etcd %v",
			machine.IsAlive(etcd), machine.IsAlive(server), machine.IsAlive(other))
	}
}

func TestSignalsOfPodStop(t *testing.T) {
	for _, test := range []struct {
		program string
		mayKill bool
		waited  time.Duration
		want    syscall.Signal
	}{
		{"tar", true, time.Hour, 0},
		{"etcd", true, 0, 0},
		{"etcd", true, time.Second, syscall.SIGTERM},
		{"etcd", true, 2 * time.Second, syscall.SIGKILL},
		{"etcd", false, 2 * time.Second, syscall.SIGTERM},
		{"etcd", false, time.Minute, syscall.SIGKILL},
	} {
		s := staticPod{memberDirs: &memberDirs{mayKill: test.mayKill}}
		if got := s.stopSignal(hostapi.Process{PID: os.Getpid(), Command: test.program}, nil, test.waited); got != test.want {
			t.Errorf("%+v: got signal %d", test, got)
		}
	}
}

func TestRollbackOfInterruptedPodStop(t *testing.T) {
	r, dir, files := newPods(t)
	etcd := r.useDatabase()
	r.must(hostapi.ActLock, hostapi.ActInhibit)
	if err := r.pod().noteStopping(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := etcd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	r.must(hostapi.ActAllow, hostapi.ActStart, hostapi.ActResume)
	expect(t, "rolled back", dir, files)
}

func (r *rig) pod() staticPod {
	r.t.Helper()
	p, err := newMemberDirs(r.member, r.run)
	if err != nil {
		r.t.Fatal(err)
	}
	return staticPod{p, r.member.Service.StaticPod}
}

func TestKubeletIsRestartedOnlyForADelayedPod(t *testing.T) {
	r, dir, _ := newPods(t)
	restarted := filepath.Join(t.TempDir(), "restarted")
	fakeProgram(t, "systemctl", `case "$*" in *"restart kubelet") touch `+restarted+";; esac")
	runAs(t, dir, "kube-scheduler")
	for _, name := range []string{"kube-scheduler.yaml", "etcd.yaml"} {
		if err := r.pod().start(t.Context(), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(restarted); (err == nil) != (name == "etcd.yaml") {
			t.Errorf("after the start of %s, the kubelet was restarted: %v", name, err == nil)
		}
	}
}

// The kubelet gets no time for a container that has crashed before. It is restarted once for all pods.
func TestKubeletIsRestartedAtOnceAfterACrash(t *testing.T) {
	r, _, _ := newPods(t)
	restarts := filepath.Join(t.TempDir(), "restarts")
	fakeProgram(t, "systemctl", `case "$*" in *"restart kubelet") echo >>`+restarts+";; esac")
	r.must(hostapi.ActLock, hostapi.ActInhibit)
	held, err := r.pod().heldCompanions()
	if err != nil {
		t.Fatal(err)
	}

	logs := t.TempDir()
	dir := filepath.Join(logs, "default_kube-scheduler-cp1_e948", "kube-scheduler")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/1.log", []byte("lost"), 0o600)); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) { // its clock advances only in a wait
		begun := time.Now()
		err := r.pod().hurryKubelet(t.Context(), logs, slices.Collect(maps.Values(held)))
		if lines, _ := os.ReadFile(restarts); err != nil || len(lines) != 1 || time.Since(begun) > 0 {
			t.Errorf("%d restarts after a wait of %s: %v", len(lines), time.Since(begun), err)
		}
	})
}

func TestPodExits(t *testing.T) {
	r, _, _ := newPods(t)
	logs := t.TempDir()
	dir := filepath.Join(logs, "kube-system_etcd-cp1_e948", "etcd")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/4.log", []byte("panic"), 0o600),
		os.WriteFile(dir+"/5.log", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if exits, log := r.pod().countExits(t.Context(), logs); exits != 5 || log != dir+"/4.log" {
		t.Errorf("%d exits by %s, want 5", exits, log)
	}

	const served = `2027-01-03T15:30:06Z stderr F {"level":"info","msg":"ready to serve client requests"}`
	if err := os.WriteFile(dir+"/4.log", []byte(served), 0o600); err != nil {
		t.Fatal(err)
	}
	if exits, _ := r.pod().countExits(t.Context(), logs); exits != 1 {
		t.Errorf("an etcd that was killed while it served has %d exits, and so counts as crashing", exits)
	}

	r.useDatabase()
	if exits, _ := r.pod().countExits(t.Context(), logs); exits != 0 {
		t.Errorf("an etcd that runs has %d exits, and so counts as crashing", exits)
	}
}

// A move that was cut off anywhere is completed, and a manifest that someone else writes meanwhile is not overwritten.
func TestManifestsAreNotLost(t *testing.T) {
	r, dir, files := newPods(t)
	r.must(hostapi.ActLock)
	p, err := newMemberDirs(r.member, r.run)
	if err != nil {
		t.Fatal(err)
	}
	s := staticPod{p, r.member.Service.StaticPod}
	// Cut off after the copy was made, before the manifest was removed.
	if err := os.WriteFile(s.heldPath(s.manifest), []byte(etcdManifest), 0o640); err != nil {
		t.Fatal(err)
	}
	r.must(hostapi.ActInhibit)
	if _, err := os.Stat(s.manifest); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the manifest is still in place: %v", err)
	}
	// The same on the way back.
	if err := os.WriteFile(s.manifest, []byte(etcdManifest), 0o640); err != nil {
		t.Fatal(err)
	}
	if s := r.state(); !s.Active {
		t.Error("a manifest that somebody put back is not noticed")
	}
	if err := r.stage(plain); err != nil {
		t.Fatal(err)
	}
	if err := r.apply(hostapi.ActExchange); err == nil {
		t.Error("exchanged although somebody put the manifest back")
	}
	r.must(hostapi.ActAllow, hostapi.ActResume)
	expect(t, "put back by somebody", dir, files)

	r.must(hostapi.ActInhibit)
	changed := strings.Replace(etcdManifest, "3.5.15", "3.5.16", 1)
	if err := os.WriteFile(s.manifest, []byte(changed), 0o640); err != nil {
		t.Fatal(err)
	}
	r.must(hostapi.ActInhibit, hostapi.ActAllow, hostapi.ActResume)
	files["etcd.yaml"] = changed
	expect(t, "changed meanwhile", dir, files)
	if old, err := os.ReadFile(s.heldPath(s.manifest) + replacedSuffix); err != nil || string(old) != etcdManifest {
		t.Errorf("the manifest that was replaced is lost: %v", err)
	}

	if err := os.Remove(s.manifest); err != nil {
		t.Fatal(err)
	}
	if err := r.apply(hostapi.ActInhibit); err == nil {
		t.Error("a manifest that is nowhere is no problem")
	}
	if err := os.Symlink(s.heldPath("kube-scheduler.yaml"), filepath.Join(dir, "again.yaml")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.manifest, []byte(etcdManifest), 0o640); err != nil {
		t.Fatal(err)
	}
	if o := s.forecast(t.Context()); !slices.ContainsFunc(o.Problems,
		func(p hostapi.Problem) bool { return strings.Contains(p.Detail, "again.yaml is no plain file") }) {
		t.Errorf("problems %+v", o.Problems)
	}
	if err := os.Remove(s.manifest); err != nil {
		t.Fatal(err)
	}
	if problems := s.forecast(t.Context()).Problems; len(problems) != 1 || !strings.Contains(problems[0].Detail,
		"is not there") {
		t.Errorf("problems %+v", problems)
	}
}

// What a pod would start etcd with is read from its manifest, paths as they are on the host.
func TestManifestSettings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "etcd.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(etcdManifest)
	s := staticPod{&memberDirs{member: hostapi.Member{Name: "cp1", DataDir: "/data/etcd"}}, file}
	o := s.forecast(t.Context())
	want := hostapi.Flags{From: "manifest " + file, Name: "cp1", DataDir: "/data/etcd", WALDir: "/data/etcd/wal",
		Complete: true, CorruptCheck: true, WithoutV2: true,
		ListenClient:    []string{"https://127.0.0.1:2379", "https://10.0.0.1:2379"},
		AdvertiseClient: []string{"https://10.0.0.1:2379"},
		TLSFiles:        []string{"/etc/kubernetes/pki/etcd/server.crt"}}
	if o.Flags == nil || !reflect.DeepEqual(*o.Flags, want) {
		t.Errorf("%+v\nwant %+v", o.Flags, want)
	}
	if o.Version != "3.5.15" || o.Owner == nil || *o.Owner != (machine.Owner{UID: 995, GID: 0}) {
		t.Errorf("version %q, owner %+v", o.Version, o.Owner)
	}
	for what, c := range map[string]struct{ from, to, problem string }{
		"no volume":      {"path: /data/etcd", "", "is on no hostPath"},
		"no pod":         {"kind: Pod", "kind: Deployment", "kind \"Deployment\""},
		"no YAML":        {"kind: Pod", "kind: [", "is no manifest"},
		"something else": {"- etcd\n", "- nginx\n", ""},
	} {
		write(strings.Replace(etcdManifest, c.from, c.to, 1))
		o := s.forecast(t.Context())
		if c.problem != "" && !slices.ContainsFunc(o.Problems, func(p hostapi.Problem) bool {
			return !p.Warn &&
				strings.Contains(p.Detail, c.problem)
		}) {
			t.Errorf("%s: %+v", what, o.Problems)
		}
	}
	write(strings.Replace(etcdManifest, "value: cp1", "valueFrom: {fieldRef: {fieldPath: spec.nodeName}}", 1))
	if o := s.forecast(t.Context()); o.Flags.Name != "" || o.Flags.Complete {
		t.Errorf("a name that only the kubelet knows counts as known: %+v", o.Flags)
	}
}
