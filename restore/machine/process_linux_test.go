package machine

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/prometheus/procfs"
)

// An empty last argument is the value of a flag, and the program's name in /proc/PID/stat can look like further fields.
func TestReadProcess(t *testing.T) {
	program := filepath.Join(t.TempDir(), "a) Z 1 (b")
	if err := os.Symlink("/bin/sh", program); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "-c", "echo; read line", "--flag", "")
	cmd.Args[0], cmd.Env = "sh", []string{"ETCD_NAME=a"}
	stdin, _ := cmd.StdinPipe() // without the pipes, the test fails below
	stdout, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := stdout.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}

	pid := cmd.Process.Pid
	if p, ok := ReadProcess(pid, nil); !ok || !slices.Equal(p.Argv, cmd.Args) || !slices.Equal(p.Env, cmd.Env) {
		t.Errorf("read %q with %q, %t; want %q with %q", p.Argv, p.Env, ok, cmd.Args, cmd.Env)
	}
	if !IsAlive(pid) || parentOf(pid) != os.Getpid() {
		t.Errorf("a running child: alive %t, parent %d", IsAlive(pid), parentOf(pid))
	}

	stdin.Close()
	_ = cmd.Wait() // read fails at the end of its input
	if _, ok := ReadProcess(pid, nil); ok || IsAlive(pid) || StartTime(pid) != "" {
		t.Errorf("a child that has ended: read %t, alive %t, start %q", ok, IsAlive(pid), StartTime(pid))
	}
}

func TestUnitOf(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "1"), 0o700); err != nil {
		t.Fatal(err)
	}
	fake, err := procfs.NewFS(dir)
	if err != nil {
		t.Fatal(err)
	}
	proc, err := fake.Proc(1)
	if err != nil {
		t.Fatal(err)
	}
	for groups, want := range map[string]string{
		"0::/system.slice/etcd.service":                                     "etcd.service",
		"0::/system.slice/system-etcd.slice/etcd@a.service":                 "etcd@a.service",
		"0::/db.slice/db-dcs.slice/etcd.service":                            "etcd.service",
		"0::/etcd.service":                                                  "etcd.service",
		"4:cpu:/\n1:name=systemd:/runtime.slice/etcd.service":               "etcd.service",
		"0::/user.slice/user-1000.slice/session-3.scope":                    "",
		"0::/user.slice/user-1000.slice/user@1000.service":                  "",
		"0::/user.slice/user-1000.slice/user@1000.service/etcd.service":     "",
		"0::/machine.slice/machine-a.scope/system.slice/etcd.service":       "",
		"0::/../../system.slice/etcd.service":                               "",
		"0::/kubepods.slice/kubepods-pod1.slice/cri-containerd-12345.scope": "",
	} {
		if err := os.WriteFile(filepath.Join(dir, "1", "cgroup"), []byte(groups+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := unitOf(proc); got != want {
			t.Errorf("%q is in unit %q, want %q", groups, got, want)
		}
	}
}
