//go:build linux

package local

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// Users without an entry in /etc/passwd.
const alice, mallory = 61001, 61002

func TestMain(m *testing.M) {
	standIn()
	os.Exit(m.Run())
}

// standIn makes the test program a stand-in for etcd or Patroni, if it has one of their names. With --version it
// records who runs it. Otherwise it runs until its input ends.
func standIn() {
	self, _ := os.Executable()
	if name := filepath.Base(self); name != "etcd" && name != "patroni" {
		return
	}
	if slices.Contains(os.Args, "--version") {
		_ = os.WriteFile(filepath.Join(filepath.Dir(self), "ran"),
			fmt.Appendf(nil, "%d%s", os.Geteuid(), os.Getenv("SECRET")), 0o644)
		fmt.Println("etcd Version: 3.5.99")
		os.Exit(0)
	}
	var err error
	for address := range strings.FieldsSeq(os.Getenv("LISTEN")) {
		l, lerr := net.Listen("tcp", address)
		if err = errors.Join(err, lerr); lerr == nil {
			defer l.Close()
		}
	}
	if os.Getenv("HIDE") != "" {
		err = errors.Join(err, unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0))
	}
	if os.Getenv("BECOME_ROOT") != "" {
		err = errors.Join(err, syscall.Setresuid(0, 0, 0))
	}
	fmt.Println(err)
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(0) //nolint:gocritic // the listeners end with the process
}

// A testHost is a directory that several users share, with the stand-ins.
type testHost struct {
	t   *testing.T
	dir string
}

func newMachine(t *testing.T) testHost {
	t.Helper()
	need.Root(t)
	m := testHost{t, t.TempDir()}
	m.must(errors.Join(os.Chmod(filepath.Dir(m.dir), 0o755), os.Chmod(m.dir, 0o755)))
	m.must(os.Chmod(m.mkdir("bin", 0), 0o777))
	program, err := os.ReadFile("/proc/self/exe")
	m.must(err)
	m.must(os.WriteFile(m.path("bin/etcd"), program, 0o755))
	m.must(os.Link(m.path("bin/etcd"), m.path("bin/patroni")))
	return m
}

func (m testHost) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m testHost) path(name string) string { return filepath.Join(m.dir, name) }

func (m testHost) mkdir(name string, uid int) string {
	m.t.Helper()
	m.must(errors.Join(os.MkdirAll(m.path(name), 0o755), os.Chown(m.path(name), uid, uid)))
	return m.path(name)
}

func (m testHost) write(name string, uid int, text string) string {
	m.t.Helper()
	m.must(errors.Join(os.WriteFile(m.path(name), []byte(text), 0o600), os.Chown(m.path(name), uid, uid)))
	return m.path(name)
}

// start starts a stand-in as a user, and returns its pid. With CONTAINER=1 it gets namespaces of its own.
func (m testHost) start(uid int, env []string, program string, args ...string) int {
	m.t.Helper()
	cmd := exec.Command(m.path("bin/"+program), args...)
	cmd.Dir, cmd.Env = m.dir, append([]string{"PATH=/bin"}, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
	container := slices.Contains(env, "CONTAINER=1")
	if container {
		cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWNS | unix.CLONE_NEWPID
	}
	in, err := cmd.StdinPipe()
	m.must(err)
	out, err := cmd.StdoutPipe()
	m.must(err)
	if err = cmd.Start(); container && errors.Is(err, os.ErrPermission) {
		m.t.Skip("namespaces cannot be made here")
	}
	m.must(err)
	m.t.Cleanup(func() { _, _ = in.Close(), cmd.Wait() })
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "<nil>\n" {
		m.t.Skipf("the stand-in cannot run here: %s %v", line, err)
	}
	return cmd.Process.Pid
}

// inspect returns the state of a member with the data dir "data", and who has run the stand-in for its version.
func (m testHost) inspect(service hostapi.Service) (s hostapi.State, ranAs string) {
	m.t.Helper()
	m.t.Setenv("SECRET", " with root's environment")
	r := newRig(m.t, m.dir)
	if service != (hostapi.Service{}) {
		r.member.Service = service
	}
	s, err := r.h.Inspect(m.t.Context(), hostapi.InspectRequest{Member: r.member, Deep: true})
	m.must(err)
	ran, _ := os.ReadFile(m.path("bin/ran"))
	return s, string(ran)
}

// If this fails, a local user can make root run a program, or can choose the settings of a restore.
func TestProcessOfAnotherUser(t *testing.T) {
	const lost = -1
	for _, c := range []struct {
		name                 string
		parent, data, member int // owners
		user                 int
		env                  string
		trusted              bool
	}{
		{"a stranger", 0, alice, alice, mallory, "", false},
		{"a stranger, and root's data dir", 0, 0, 0, mallory, "", false},
		{"a stranger, and a lost data dir", 0, lost, lost, mallory, "", false},
		{"a stranger whose /proc is root's", 0, alice, alice, mallory, "HIDE=1", false},
		{"a setuid program", 0, alice, alice, mallory, "SETUID=1", false},
		{"a setuid program that becomes root", 0, alice, alice, mallory, "SETUID=1 BECOME_ROOT=1", false},
		{"the owner", 0, alice, alice, alice, "", true},
		{"the owner whose /proc is root's", 0, alice, alice, alice, "HIDE=1", true},
		{"the owner of the member in root's data dir", 0, 0, alice, alice, "", true},
		{"who can create the lost data dir", alice, lost, lost, alice, "", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMachine(t)
			m.mkdir(".", c.parent)
			if c.data != lost {
				m.mkdir("data", c.data)
				m.mkdir("data/member", c.member)
			}
			if strings.Contains(c.env, "SETUID") { // for that user alone
				m.must(errors.Join(os.Chown(m.path("bin/etcd"), 0, c.user),
					os.Chmod(m.path("bin/etcd"), 0o750|os.ModeSetuid)))
			}
			m.start(c.user, strings.Fields(c.env), "etcd", "--data-dir", m.path("data"))
			s, ranAs := m.inspect(hostapi.Service{})
			want := ""
			if c.trusted {
				want = fmt.Sprint(c.user)
			}
			if ranAs != want || (s.Flags != nil) != c.trusted || (len(s.Running) > 0) != c.trusted {
				t.Errorf("run by %q, want %q; flags %+v, running %+v", ranAs, want, s.Flags, s.Running)
			}
		})
	}
}

// A wrapper of requorum has etcd's flag among its arguments. An etcd of another name is still found.
func TestOnlyEtcdIsEtcd(t *testing.T) {
	m := newMachine(t)
	data := m.mkdir("data", 0)
	wrapper := exec.Command("timeout", "600", "sh", "-c", "read never", "requorum", "repair", "--data-dir", data)
	in, err := wrapper.StdinPipe()
	m.must(err)
	m.must(wrapper.Start())
	t.Cleanup(func() { _, _ = in.Close(), wrapper.Wait() })
	awaitCommandLine(t, wrapper)

	if s, _ := m.inspect(hostapi.Service{}); s.Flags != nil || len(s.Running) > 0 {
		t.Errorf("the wrapper is taken for etcd: flags %+v, running %+v", s.Flags, s.Running)
	}

	m.start(0, nil, "patroni", "--data-dir", data) // its file has the text by which etcd is recognized
	if s, _ := m.inspect(hostapi.Service{}); s.Flags == nil || len(s.Running) != 1 {
		t.Errorf("an etcd of another name: flags %+v, running %+v", s.Flags, s.Running)
	}
}

// The version of an etcd in a container is still found, with the rights of its user.
func TestProcessInContainer(t *testing.T) {
	m := newMachine(t)
	m.mkdir("data", alice)
	pid := m.start(alice, []string{"CONTAINER=1"}, "etcd", "--config-file", m.write("etcd.yml", alice, "name: boxed"))
	p, err := newMemberDirs(newRig(t, m.dir).member, "")
	m.must(err)
	flags, user := p.readProcessFlags(t.Context(), []hostapi.Process{{PID: pid}})
	if flags == nil || flags.Name != "boxed" || machine.AskVersion(t.Context(), user, flags.Program) != "3.5.99" {
		t.Fatalf("flags %+v, or no version", flags)
	}
	if ran, _ := os.ReadFile(m.path("bin/ran")); string(ran) != fmt.Sprint(alice) {
		t.Errorf("run by %q", ran)
	}
}

// The user of etcd must not learn what is in files of root by naming them.
func TestFilesOfAnotherUser(t *testing.T) {
	for _, flag := range []string{"--config-file", "--cert-file"} {
		t.Run(flag, func(t *testing.T) {
			m := newMachine(t)
			secret := m.write("secret", 0, "name: hunter2")
			m.must(os.Chmod(secret, 0o640)) // root's group is not inherited either
			m.start(alice, nil, "etcd", "--data-dir", m.mkdir("data", alice), flag, secret)
			s, _ := m.inspect(hostapi.Service{})
			if seen := fmt.Sprint(s.Flags, s.Problems); strings.Contains(seen, "hunter2") ||
				!strings.Contains(seen, "cannot be read") && !strings.Contains(seen, "permission denied") {
				t.Errorf("the file was read: %s", seen)
			}
			if _, err := os.ReadFile(m.write("private", mallory, "")); err != nil {
				t.Errorf("root has lost its rights: %v", err)
			}
		})
	}
}

// The user of a service may be able to replace its program.
func TestProgramOfAService(t *testing.T) {
	t.Run("unit", func(t *testing.T) {
		m := newMachine(t)
		show(t, fmt.Sprintf("Id=etcd.service\nLoadState=loaded\nActiveState=inactive\nUser=%d\nGroup=%[1]d\n"+
			"ExecStart={ path=%s ; argv[]=%[2]s --name a ; ignore_errors=no }\n", alice, m.path("bin/etcd")))
		if _, ranAs := m.inspect(hostapi.Service{Systemd: "etcd"}); ranAs != fmt.Sprint(alice) {
			t.Errorf("run by %q", ranAs)
		}
	})
	t.Run("start command", func(t *testing.T) {
		m := newMachine(t)
		m.mkdir("data", alice)
		start := "runuser -u alice -- " + m.path("bin/etcd") + " --name a"
		if _, ranAs := m.inspect(hostapi.Service{Start: start, Status: "false"}); ranAs != fmt.Sprint(alice) {
			t.Errorf("run by %q", ranAs)
		}
	})
}

// init must not take a process for a member because it claims the member's URLs or data dir, and the service that it
// writes must not stop such a process.
func TestServersOfOtherUsers(t *testing.T) {
	m := newMachine(t)
	show(t, "MainPID=0\n") // this test may run in a unit
	address := func() string { return fmt.Sprintf("127.0.0.1:%d", etcdtest.FreePort(t)) }
	start := func(uid int, listen, advertise, dir string, args ...string) int {
		return m.start(uid, []string{"LISTEN=" + listen}, "etcd", append(args, "--data-dir", dir,
			"--initial-advertise-peer-urls", "http://"+advertise, "--advertise-client-urls", "http://"+advertise)...)
	}
	member, own, third := address(), address(), address()
	data, other, roots := m.mkdir("data", alice), m.mkdir("other", mallory), m.mkdir("roots", 0)
	secret := m.write("secret", 0, "")
	genuine := start(alice, member, member, data, "--cert-file", secret, "--key-file", secret)
	byHand := start(0, "", address(), roots)
	start(mallory, "", member, other)
	start(mallory, own, own, roots)
	start(mallory, third, third, other, "--wal-dir", data)
	servers, err := Servers(t.Context())
	m.must(err)
	servers = slices.DeleteFunc(servers, func(s Server) bool { return s.Flags.Program != m.path("bin/etcd") })
	find := func(pid int) Server {
		at := slices.IndexFunc(servers, func(s Server) bool { return s.PID == pid })
		if at < 0 {
			t.Fatalf("process %d is not in %+v", pid, servers)
		}
		return servers[at]
	}
	if s := find(genuine); len(servers) != 2 || s.Service != (hostapi.Service{}) || len(s.Flags.KeyPairs) > 0 {
		t.Errorf("%d servers, want 2; that of another user has %+v and %+v", len(servers), s.Service, s.Flags.KeyPairs)
	}

	r := newRig(t, m.dir)
	r.member.DataDir, r.member.Service = roots, find(byHand).Service
	dirs, err := r.h.openDirs(r.member, "")
	m.must(err)
	service, isStartOnly := dirs.service().(startOnly)
	if !isStartOnly {
		t.Fatalf("init writes the service %+v", r.member.Service)
	}
	if found, err := service.findServers(); !slices.Equal(found, []int{byHand}) {
		t.Errorf("a stop would end %v, want %d: %v", found, byHand, err)
	}
}

// The settings of a node are written into etcd, and contain commands that PostgreSQL runs.
func TestPatroniOfOtherUsers(t *testing.T) {
	const good, evil = `{"ttl": 30}`, `{"evil": 1}`
	setup := func(t *testing.T) (m testHost, config func(name string, uid int, dir string) string) {
		m = newMachine(t)
		show(t, "User=\n") // this test may run in a unit
		files := patroniFiles
		patroniFiles = []string{m.mkdir("etc", 0)}
		t.Cleanup(func() { patroniFiles = files })
		m.mkdir("real", alice)
		m.write("real/patroni.dynamic.json", alice, good)
		m.mkdir("fake", mallory)
		m.write("fake/patroni.dynamic.json", mallory, evil)
		return m, func(name string, uid int, dir string) string {
			return m.write(name, uid, fmt.Sprintf("{scope: %s, restapi: {listen: '*:8008'}, postgresql: {data_dir: %s}}",
				m.dir, m.path(dir)))
		}
	}
	expect := func(m testHost, configs []string, problem string) {
		m.t.Helper()
		nodes, err := PatroniNodes(m.t.Context())
		m.must(err)
		var got []string
		for _, n := range nodes {
			if n.Scope != m.dir {
				continue
			}
			if got = append(got, string(n.Config)); !strings.Contains(n.Problem, problem) {
				m.t.Errorf("the problem is %q, want %q", n.Problem, problem)
			}
		}
		if !slices.Equal(got, configs) {
			m.t.Errorf("the settings are %q, want %q", got, configs)
		}
	}
	t.Run("the data dir of another user", func(t *testing.T) {
		m, config := setup(t)
		m.start(mallory, nil, "patroni", config("fake.yml", mallory, "real"))
		expect(m, nil, "")
	})
	t.Run("a stranger alone", func(t *testing.T) {
		m, config := setup(t)
		m.start(mallory, nil, "patroni", config("fake.yml", mallory, "fake"))
		expect(m, []string{""}, "no unit or file")
	})
	t.Run("a stranger beside the real node", func(t *testing.T) {
		m, config := setup(t)
		m.start(mallory, nil, "patroni", config("fake.yml", mallory, "fake"))
		m.start(alice, nil, "patroni", config("etc/real.yml", alice, "real"))
		expect(m, []string{good}, "")
	})
	t.Run("in a container", func(t *testing.T) {
		m, config := setup(t)
		m.start(alice, []string{"CONTAINER=1"}, "patroni", config("real.yml", alice, "real"))
		expect(m, []string{good}, "")
	})
	t.Run("two confirmed users", func(t *testing.T) {
		m, config := setup(t)
		config("etc/a.yml", 0, "fake")
		config("etc/b.yml", 0, "real")
		expect(m, []string{"", ""}, "both have a Patroni")
	})
	t.Run("a link to a file of root", func(t *testing.T) {
		m, config := setup(t)
		config("etc/real.yml", 0, "real")
		file := m.path("real/patroni.dynamic.json")
		m.must(errors.Join(os.Remove(file), os.Symlink(m.write("secret", 0, `{"key": "hunter2"}`), file)))
		expect(m, []string{""}, "permission denied")
	})
}

// The user of etcd often owns the directory above the data dir, and must not give root a journal or a link there.
func TestStateOfAnotherUser(t *testing.T) {
	m := newMachine(t)
	member := newRig(t, m.dir).member
	m.must(os.MkdirAll(member.DataDir+".requorum", 0o700))
	m.must(os.Chown(member.DataDir+".requorum", alice, alice))
	if _, err := newMemberDirs(member, ""); err == nil || !strings.Contains(err.Error(), "no directory of root") {
		t.Errorf("the error is %v", err)
	}
}

// The user of etcd gets what a restore reads in the data dir, so a link there must not lead to root's files.
func TestLinkInDataDir(t *testing.T) {
	m := newMachine(t)
	data, secret := m.mkdir("data", alice), m.write("secret", 0, "hunter2")
	m.must(os.Chmod(secret, 0o600))
	m.must(os.Symlink(secret, data+"/foreign"))
	m.must(os.Symlink(m.write("elsewhere", alice, "her own"), data+"/own"))
	m.must(os.WriteFile(data+"/roots", nil, 0o600))
	m.must(syscall.Mkfifo(data+"/pipe", 0o600))
	for name, want := range map[string]bool{"foreign": false, "own": true, "roots": true, "pipe": false} {
		f, err := machine.OpenBelow(data, data+"/"+name)
		if (err == nil) != want {
			t.Errorf("%s: the error is %v", name, err)
		} else if want {
			f.Close()
		}
	}
}
