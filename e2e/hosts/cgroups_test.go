package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// This file gives each host its own cgroups. With --keep-unit, all hosts would share those of their units, and one
// systemd could remove the cgroup in which another is about to start etcd. That start ends with 219/CGROUP.

// cgroups are the directories of one host, one in each hierarchy in which systemd tracks processes.
type cgroups []string

// newCgroups creates cgroups below those of this process, so that its limits still apply.
func newCgroups(t testing.TB, name string) (created cgroups) {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	mountPoints := map[string][]string{ // by the controllers of a hierarchy
		"":             {"/sys/fs/cgroup", "/sys/fs/cgroup/unified"},
		"name=systemd": {"/sys/fs/cgroup/systemd"},
	}
	for line := range strings.Lines(string(own)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, path, _ := strings.Cut(rest, ":")
		for _, point := range mountPoints[controllers] {
			if _, err := os.Stat(filepath.Join(point, path, "cgroup.procs")); err != nil {
				continue
			}
			dir := filepath.Join(point, path, name)
			if err := os.MkdirAll(dir, 0o755); err != nil {
				need.Missing(t, "a host with systemd gets no cgroup here: %v", err)
			}
			created = append(created, dir)
		}
	}
	return created
}

// removeCgroup removes a cgroup and those below it, as soon as their processes have ended.
func removeCgroup(t testing.TB, dir string) {
	for range 50 {
		if exec.Command("find", dir, "-type", "d", "-delete").Run() == nil {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Logf("the cgroup %s is left", dir)
}

// enter returns a command that runs another one in the cgroups. After a reboot, it first removes what is left there,
// because a cgroup that passes controllers on takes no process.
func (c cgroups) enter(args []string) []string {
	const script = `find "$0" -type d -delete || true; mkdir -p "$0"; echo $$ >"$0/cgroup.procs"; exec "$@"`
	for _, dir := range c {
		args = append([]string{"sh", "-ec", script, dir}, args...)
	}
	return args
}

func TestHostsShareNoCgroup(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	_, all := newDebians(t, 2)
	cgroupsOf := func(h *debian) string {
		text, err := os.ReadFile("/proc/" + h.init(t) + "/cgroup")
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	all[1].cut(t)
	boot(t, all[1])
	if first := cgroupsOf(all[0]); first == cgroupsOf(all[1]) {
		t.Errorf("both hosts are in:\n%s", first)
	}
}
