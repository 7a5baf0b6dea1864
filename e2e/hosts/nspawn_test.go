package hosts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	gossh "golang.org/x/crypto/ssh"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// A debian is a host that runs a whole Debian, with systemd as process 1, instead of single programs: its network and
// its name are the host's, its disk is an overlay of its own over one system that all share.
type debian struct {
	*host
	system    string // the lower layers of its disk
	equipment equipment
	booted    bool // once at least
	cgroups   cgroups
}

// equipment is what a host gets from this machine at each boot.
type equipment struct {
	binds      map[string]string // read-only files and directories of this machine, by their paths on the host
	containers bool              // whether it can run containerd or Docker
}

// withEtcd returns equipment that has a version of etcd, and etcdctl, in /usr/local/bin.
func withEtcd(t testing.TB, version string) equipment {
	t.Helper()
	return equipment{binds: map[string]string{
		"/usr/local/bin/etcd":    etcdtest.Binary(t, "etcd", version),
		"/usr/local/bin/etcdctl": etcdtest.Binary(t, "etcdctl", etcdtest.Latest),
	}}
}

// containerDirs are plain directories beside the disk of a host, because an overlay cannot lie on an overlay.
var containerDirs = []string{"/var/lib/containerd", "/var/lib/docker"}

const (
	// debianData is where etcd has its data there.
	debianData = "/var/lib/etcd"
	// debianSystem names the shared system in the cache; a change of what is installed needs a new one.
	debianSystem   = "debian-bookworm-1"
	debianPackages = "systemd,systemd-sysv,dbus,openssh-server,sudo,iproute2"
)

// debianRoot is the shared system, which is built once and kept in the cache. The test is skipped where it cannot be
// had.
func debianRoot(t testing.TB) string {
	t.Helper()
	need.Programs(t, "systemd-nspawn", "debootstrap")
	return cached(t, debianSystem, func(root string) {
		part := root + ".part"
		if err := os.RemoveAll(part); err != nil {
			t.Fatal(err)
		}
		if last, err := runInstaller(t, "debootstrap", "--variant=minbase", "--include="+debianPackages, "bookworm",
			part); err != nil {
			need.Missing(t, "a Debian for hosts with systemd cannot be made here: debootstrap: %v: %s", err, last)
		}
		for _, own := range []string{"etc/hostname", "etc/machine-id"} { // each host has its own
			if err := os.RemoveAll(filepath.Join(part, own)); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Rename(part, root); err != nil {
			t.Fatal(err)
		}
	})
}

// cached returns the path of a directory in the cache. If it does not exist, one process calls create.
func cached(t testing.TB, name string, create func(path string)) string {
	t.Helper()
	cache, err := etcdtest.CacheDir()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(cache, name)
	lock, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	// Another process holds the lock at most until the timeout of its installer.
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		create(path)
	} else if err != nil {
		t.Fatal(err)
	}
	return path
}

// runInstaller runs a program that installs a system, and returns the last line of its output.
func runInstaller(t testing.TB, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute) // beside all other tests it can take more than five
	defer cancel()
	// In namespaces of its own, a killed installer leaves no processes, and no /proc mounted in the cache.
	cmd := exec.CommandContext(ctx, "unshare",
		append([]string{"--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}, args...)...)
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.CombinedOutput()
	return lastLine(string(out)), err
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

// newDebians makes a site of Debian hosts h1, h2, … and boots them. The test is skipped where that is not possible.
func newDebians(t testing.TB, hosts int) (*site, []*debian) {
	t.Helper()
	return newDebiansOf(t, debianRoot, hosts)
}

// newDebiansOf is newDebians with another system, such as [patroniRoot].
func newDebiansOf(t testing.TB, system func(testing.TB) string, hosts int) (*site, []*debian) {
	t.Helper()
	s := newSite(t, 0)
	all := s.bootDebians(t, system(t), withEtcd(t, etcdtest.Latest), hosts)
	s.installProgram(t)
	for _, h := range all {
		h.exec(t, "useradd", "--system", "--home-dir", debianData, "etcd")
	}
	return s, all
}

// bootDebians adds the hosts h1, h2, … to an empty site, and boots them. They have only the system and the equipment.
func (s *site) bootDebians(t testing.TB, system string, e equipment, hosts int) []*debian {
	t.Helper()
	sweepDisks(t)
	var all []*debian
	for n := range hosts {
		all = append(all, s.equippedDebian(t, system, e, n+1))
	}
	boot(t, all...)
	return all
}

// debian puts one more host with the latest etcd into the site, switched off.
func (s *site) debian(t testing.TB, system string, n int) *debian {
	t.Helper()
	return s.equippedDebian(t, system, withEtcd(t, etcdtest.Latest), n)
}

func (s *site) equippedDebian(t testing.TB, system string, e equipment, n int) *debian {
	t.Helper()
	h := &debian{host: s.place(t, fmt.Sprintf("h%d", n), network+strconv.Itoa(n+10)), system: system, equipment: e}
	h.cgroups = newCgroups(t, h.ns)
	s.cgroups = append(s.cgroups, h.cgroups...)
	h.state, h.tmp = h.disk("root", debianData+".requorum"), h.disk("root", "/var/tmp")
	h.bin = h.disk("root", "/usr/local/bin")
	h.createDisk(t)
	t.Cleanup(func() { h.unmountDisk(t) })
	h.program = etcdtest.NewProgram(t, filepath.Join(h.dir, "console.log"))
	return h
}

// reinstall replaces running hosts by blank ones with the same names, addresses, SSH host keys and equipment.
func reinstall(t testing.TB, hosts ...*debian) {
	t.Helper()
	for _, h := range hosts {
		h.cut(t)
	}
	for _, h := range hosts {
		h.unmountDisk(t)
		must(t, "rm", "-r", h.disk("upper"), h.disk("work"), h.disk("containers"))
		h.createDisk(t)
		// The network namespace outlives the host, with the bridges of its containers.
		for bridge := range strings.Lines(must(t, "ip", "-n", h.ns, "-brief", "link", "show", "type", "bridge")) {
			ip(t, "-n", h.ns, "link", "delete", strings.Fields(bridge)[0])
		}
	}
	boot(t, hosts...)
}

func (h *debian) unmountDisk(t testing.TB) {
	t.Helper()
	if err := syscall.Unmount(h.disk("root"), syscall.MNT_DETACH); err != nil {
		t.Fatalf("unmount the disk of %s: %v", h.name, err)
	}
}

// createDisk mounts a disk that has the system, the host's name and its SSH server's settings.
func (h *debian) createDisk(t testing.TB) {
	t.Helper()
	dirs := []string{"upper", "work", "root"}
	for _, d := range containerDirs {
		dirs = append(dirs, "containers"+d)
	}
	for _, d := range dirs {
		if err := os.MkdirAll(h.disk(d), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	disk := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", h.system, h.disk("upper"), h.disk("work"))
	if err := syscall.Mount(h.ns, h.disk("root"), "overlay", 0, disk); err != nil {
		need.Missing(t, "a disk for a host with systemd cannot be mounted here: overlay: %v", err)
	}
	secret, err := os.ReadFile(h.disk("etc", "hostkey"))
	if err != nil {
		t.Fatal(err)
	}
	h.file(t, "/etc/hostname", h.name+"\n", 0o644)
	h.file(t, "/etc/hosts", "127.0.0.1 localhost "+h.name+"\n", 0o644)
	h.file(t, "/etc/ssh/hostkey", string(secret), 0o600)
	h.file(t, "/etc/ssh/authorized_keys", string(gossh.MarshalAuthorizedKey(h.site.key.PublicKey())), 0o644)
	h.file(t, "/etc/ssh/sshd_config", "HostKey /etc/ssh/hostkey\nAuthorizedKeysFile /etc/ssh/authorized_keys\nUsePAM "+
		"no\nUseDNS no\nMaxStartups 100\n", 0o644)
	h.file(t, "/var/log/journal/README", "the journal outlives a reboot\n", 0o644)
	// An empty file masks a unit. With CAP_NET_ADMIN, this one would delay network-online.target by two minutes.
	h.file(t, "/etc/systemd/system/systemd-networkd-wait-online.service", "", 0o644)
}

// sweepDisks unmounts the disks that tests left that were killed.
func sweepDisks(t testing.TB) {
	t.Helper()
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		if len(fields) < 3 || fields[2] != "overlay" || !strings.HasPrefix(fields[0], prefix) {
			continue
		}
		owner, _, _ := strings.Cut(strings.TrimPrefix(fields[0], prefix), "-")
		if _, err := os.Stat("/proc/" + owner); errors.Is(err, os.ErrNotExist) {
			_ = syscall.Unmount(fields[1], syscall.MNT_DETACH) // another test may have been first
		}
	}
}

// file writes a file of the host's, which may be off. It appears whole.
func (h *debian) file(t testing.TB, path, text string, mode os.FileMode) {
	t.Helper()
	at := h.disk("root", path)
	if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil {
		t.Fatal(err)
	}
	part := filepath.Join(filepath.Dir(at), "."+filepath.Base(at)+".part")
	if err := os.WriteFile(part, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(part, at); err != nil {
		t.Fatal(err)
	}
}

// read returns the content of a file on the host, or "" if the file does not exist.
func (h *debian) read(t testing.TB, path string) string {
	t.Helper()
	b, err := os.ReadFile(h.disk("root", path))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return string(b)
}

func (h *debian) bootCommand() []string {
	args := []string{"systemd-nspawn", "--quiet", "--boot", "--directory=" + h.disk("root"),
		"--machine=" + filepath.Base(h.ns), "--hostname=" + h.name, "--network-namespace-path=/run/netns/" + h.ns,
		"--register=no", "--keep-unit", "--console=pipe", "--link-journal=no"}
	for path, source := range h.equipment.binds { // nspawn sorts them
		args = append(args, "--bind-ro="+source+":"+path)
	}
	if h.equipment.containers {
		args = append(args, "--capability=CAP_NET_ADMIN", "--system-call-filter=@keyring")
		for _, d := range containerDirs {
			args = append(args, "--bind="+h.disk("containers", d)+":"+d)
		}
	}
	return args
}

// boot switches hosts on and waits until each can be logged in to. What else they start may take longer.
func boot(t testing.TB, hosts ...*debian) {
	t.Helper()
	for _, h := range hosts {
		h.mend(t)
		h.program.Start(t, h.cgroups.enter(h.bootCommand())...)
	}
	begun := time.Now()
	for _, h := range hosts {
		until(t, h.name+" to boot", func() bool {
			if !h.booted && time.Since(begun) > 2*time.Minute { // two seconds are usual
				console, _ := os.ReadFile(filepath.Join(h.dir, "console.log"))
				need.Missing(t, "a host with systemd does not come up here: %s", lastLine(string(console)))
			}
			if !h.program.Running() {
				console, _ := os.ReadFile(filepath.Join(h.dir, "console.log"))
				if h.booted {
					t.Fatalf("%s does not boot again: %s", h.name, console)
				}
				need.Missing(t, "a host with systemd does not boot here: %s", lastLine(string(console)))
			}
			if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", h.program.PID())); err != nil ||
				len(strings.Fields(string(b))) != 1 {
				return false
			}
			_, err := h.try(t, "systemctl", "is-active", "ssh")
			return err == nil
		})
		h.booted = true
	}
}

// cut disconnects the host and ends all its processes, as a power failure does.
func (h *debian) cut(t testing.TB) {
	t.Helper()
	h.unplug(t)
	pid, err := strconv.Atoi(h.init(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	h.off(t)
}

// unit is a property of a unit.
func (h *debian) unit(t testing.TB, unit, property string) string {
	t.Helper()
	return strings.TrimSpace(h.exec(t, "systemctl", "show", "--value", "--property="+property, unit))
}

// lastLog returns the end of a unit's journal, also if the host is off or the test has ended.
func (h *debian) lastLog(unit string) string {
	out, err := exec.Command("journalctl", "--directory", h.disk("root", "/var/log/journal"), "--unit", unit,
		"--lines=40", "--no-pager").CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%v: %s", err, out)
	}
	return string(out)
}
