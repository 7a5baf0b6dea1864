package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

const (
	patience  = 5 * time.Minute // limits each wait
	shared    = "/mnt/shared"   // is the same directory on all nodes, and survives them
	manifests = "/etc/kubernetes/manifests"
	// pauseImage sleeps, and also has sh and cat. The image requorum:latest has the built program.
	pauseImage = "registry.k8s.io/pause:3.10.1"
)

var program string

func TestMain(m *testing.M) {
	if what := os.Getenv(toolVariable); what != "" {
		runTool(what)
	}
	os.Exit(command.Main(m, func(built, _ string) { program = built }))
}

// lab is a network of machines. Everything in it ends with the test.
type lab struct {
	dir     string  // is /mnt on the nodes
	cp      []*node // the control plane; its endpoint is cp1
	workers []*node
}

// node is a machine: cp1 to cp7 at 10.77.0.11 to 17, or worker1 to worker3 at 10.77.0.21 to 23. Commands run as root in
// /root, and find kubeadm, kubectl, ctr, etcd, etcdutl and requorum. All nodes reach each other by SSH.
type node struct {
	lab  *lab
	name string
}

// newLab returns a running cluster.
func newLab(t *testing.T, controlPlanes, workers int) *lab {
	t.Helper()
	l := newMachines(t, controlPlanes)
	l.create(t)
	for range workers {
		l.addWorker(t)
	}
	return l
}

// newMachines boots blank machines for a control plane. Each has /root/kubeadm.yaml, whose last document is the
// ClusterConfiguration, so that a test can append to it.
func newMachines(t *testing.T, count int) *lab {
	t.Helper()
	kube, nodeTools := need.Provided(t, "REQUORUM_LAB_KUBE"), need.Provided(t, "REQUORUM_LAB_NODE")
	l := &lab{dir: t.TempDir()}
	network := etcdtest.NewProgram(t, filepath.Join(l.dir, "lab.log"))
	network.Start(t, "./lab.sh", "up", l.dir, kube, nodeTools, program,
		etcdtest.Binary(t, "etcd", etcdtest.V36), etcdtest.Binary(t, "etcdutl", etcdtest.Latest),
		etcdtest.Binary(t, "etcdctl", etcdtest.Latest))
	t.Cleanup(func() {
		if t.Failed() {
			l.logTails(t)
		}
		if out, err := l.script("down"); err != nil {
			t.Errorf("end the lab: %v: %s", err, out)
		}
	})
	until(t, "the network", func() bool {
		_, err := os.Stat(filepath.Join(l.dir, "up"))
		return err == nil || !network.Running()
	})
	for i := range count {
		l.cp = append(l.cp, &node{l, fmt.Sprint("cp", i+1)})
		l.cp[i].boot(t)
	}
	return l
}

// script runs lab.sh without a line in the test's log.
func (l *lab) script(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(l.dir, "lab.sh"), args...)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (l *lab) logTails(t *testing.T) {
	for _, pattern := range []string{"lab.log", "*/var/log/kubelet.log", "*/var/log/pods/*/*/*.log"} {
		logs, _ := filepath.Glob(filepath.Join(l.dir, pattern))
		for _, log := range logs {
			text, _ := os.ReadFile(log)
			t.Logf("--- %s\n%s", strings.TrimPrefix(log, l.dir), text[max(0, len(text)-1500):])
		}
	}
}

// create runs kubeadm on the machines of the control plane.
func (l *lab) create(t *testing.T) {
	t.Helper()
	l.cp[0].sh(t, "kubeadm init --config kubeadm.yaml")
	for _, n := range l.cp[1:] {
		n.joinControlPlane(t)
	}
}

// addWorker boots the next worker and joins it.
func (l *lab) addWorker(t *testing.T) *node {
	t.Helper()
	n := &node{l, fmt.Sprint("worker", len(l.workers)+1)}
	l.workers = append(l.workers, n)
	n.boot(t)
	n.join(t, "")
	return n
}

// deploy creates the Deployment "web" with one pod.
func (l *lab) deploy(t *testing.T) {
	t.Helper()
	l.cp[0].kubectl(t, "create", "deployment", "web", "--image", pauseImage)
	l.scale(t, 1)
}

// scale scales the Deployment and waits for its pods, which needs each part of the control plane and a kubelet.
func (l *lab) scale(t *testing.T, replicas int) {
	t.Helper()
	l.cp[0].await(t, fmt.Sprint("kubectl scale deployment web --replicas ", replicas))
	l.cp[0].await(t, fmt.Sprint("kubectl wait deployment web --for 'jsonpath={.status.readyReplicas}'=", replicas))
}

func (n *node) join(t *testing.T, flags string) {
	t.Helper()
	n.sh(t, n.lab.cp[0].sh(t, "kubeadm token create --print-join-command")+" --ignore-preflight-errors=all "+flags)
}

func (n *node) joinControlPlane(t *testing.T) {
	t.Helper()
	key := n.lab.cp[0].sh(t, "kubeadm init phase upload-certs --upload-certs --config kubeadm.yaml | tail -1")
	n.join(t, "--control-plane --certificate-key "+key)
}

// boot starts the machine from its disk, or blank after destroy.
func (n *node) boot(t *testing.T) {
	t.Helper()
	command.Run(t, command.Options{}, filepath.Join(n.lab.dir, "lab.sh"), "boot", n.name).Exits(t, command.ExitOK)
}

// powerOff kills all processes of the machine.
func (n *node) powerOff(t *testing.T) {
	t.Helper()
	command.Run(t, command.Options{}, filepath.Join(n.lab.dir, "lab.sh"), "off", n.name).Exits(t, command.ExitOK)
}

// destroy ends the machine and removes its disk.
func (n *node) destroy(t *testing.T) {
	t.Helper()
	n.powerOff(t)
	if err := os.RemoveAll(filepath.Join(n.lab.dir, n.name)); err != nil {
		t.Fatal(err)
	}
}

// start starts a program on the node. Signals to the returned command do not reach the program.
func (n *node) start(t *testing.T, args ...string) *command.Command {
	t.Helper()
	through := []string{filepath.Join(n.lab.dir, "lab.sh"), "in", n.name}
	return command.Start(t, command.Options{Through: through}, args...)
}

// run runs a program on the node.
func (n *node) run(t *testing.T, args ...string) command.Result {
	t.Helper()
	return n.start(t, args...).Wait(t)
}

func (n *node) requorum(t *testing.T, args ...string) command.Result {
	t.Helper()
	return n.run(t, append([]string{"requorum"}, args...)...)
}

// sh runs a script that must succeed, and returns its trimmed stdout.
func (n *node) sh(t *testing.T, script string) string {
	t.Helper()
	return strings.TrimSpace(n.run(t, "bash", "-ec", script).Exits(t, command.ExitOK).Stdout)
}

// kubectl runs a kubectl that must succeed, and returns its trimmed stdout.
func (n *node) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	return strings.TrimSpace(n.run(t, append([]string{"kubectl"}, args...)...).Exits(t, command.ExitOK).Stdout)
}

// try runs a script without a line in the test's log, and returns its stdout and stderr.
func (n *node) try(script string) (string, error) {
	return n.lab.script("in", n.name, "bash", "-ec", script)
}

// await repeats a script until it succeeds.
func (n *node) await(t *testing.T, script string) {
	t.Helper()
	var out string
	var err error
	defer func() {
		if err != nil {
			t.Logf("the last attempt: %v: %s", err, out)
		}
	}()
	until(t, script+" on "+n.name, func() bool {
		out, err = n.try(script)
		return err == nil
	})
}

// write writes a file on the node, and creates its directory.
func (n *node) write(t *testing.T, path, text string) {
	t.Helper()
	const script = `umask 077; mkdir -p "$(dirname "$0")"; printf %s "$1" >"$0"`
	if out, err := n.lab.script("in", n.name, "bash", "-ec", script, path, text); err != nil {
		t.Fatalf("write %s on %s: %v: %s", path, n.name, err, out)
	}
}

// until waits until f returns true.
func until(t *testing.T, what string, f func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !f(); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited %s for %s", patience, what)
		}
	}
}
