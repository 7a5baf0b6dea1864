package ssh

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// relay is a program for ProxyCommand. It connects its standard input and output with an address, and writes its
// process ID and its arguments to a file.
func relay(args []string) error {
	log, how, host, port := args[0], args[1], args[2], args[3]
	if how == "stubborn" { // it does not end on SIGHUP
		signal.Ignore(syscall.SIGHUP)
		fmt.Fprintln(os.Stderr, "still connecting")
	}
	if err := os.WriteFile(log, fmt.Appendf(nil, "%d %s\n", os.Getpid(), strings.Join(args[1:], " ")),
		0o600); err != nil {
		return err
	}
	switch how {
	case "fail":
		fmt.Fprint(os.Stderr, "Warning: a banner\r\nthe cause\r\n\r\nthe end\r\n")
		os.Exit(9)
	case "stubborn":
		time.Sleep(10 * time.Minute)
	}
	conn, err := net.Dial("tcp", net.JoinHostPort(host, port))
	if err != nil {
		return err
	}
	go func() { _, _ = io.Copy(conn, os.Stdin) }()
	_, _ = io.Copy(os.Stdout, conn)
	return nil
}

// relayCommand returns a ProxyCommand that runs relay, and the file that it writes.
func (c *client) relayCommand(how string) (command, log string) {
	c.t.Helper()
	self, err := os.Executable()
	if err != nil {
		c.t.Fatal(err)
	}
	log = filepath.Join(c.home, "relay-"+how)
	return fmt.Sprintf(`'%s' relay '%s' %s %%h %%p %%n "user is %%r" 100%%%%`, self, log, how), log
}

// readRelayLog waits for the file that relay writes, and returns the process ID and the arguments in it.
func readRelayLog(t *testing.T, log string) (n int, args string) {
	t.Helper()
	waitFor(t, "the program of ProxyCommand", func() bool {
		b, err := os.ReadFile(log)
		if err != nil {
			return false
		}
		first, rest, ok := strings.Cut(string(b), " ")
		n, err = strconv.Atoi(first)
		args = strings.TrimSpace(rest)
		return ok && err == nil && strings.HasSuffix(rest, "\n")
	})
	return n, args
}

// hasEnded reports whether a process has ended and was waited for.
func hasEnded(pid int) bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }

func TestProxyCommand(t *testing.T) {
	c := newClient(t)
	t.Setenv("SHELL", "/bin/sh")
	s := startServer(t, c.key.PublicKey())
	s.name = "inside.invalid"
	c.writeKnownHosts(s)
	port := s.addr[strings.LastIndex(s.addr, ":")+1:]
	command, log := c.relayCommand("plain")
	config := "Host machine\n  User tester\n  HostName 127.0.0.1\n  Port " + port + "\n  ProxyCommand " +
		command + "\n" +
		"Host behind\n  User tester\n  HostName 127.0.0.1\n  Port " + port + "\n  ProxyJump machine\n"
	c.file("config", config)

	hosts, h := c.newHost("machine", nil)
	db, stage := newDatabase(t, 3<<20)
	if err := h.Stage(t.Context(), stage, db); err != nil {
		t.Fatal(err)
	}
	requireSameFile(t, db, stage.Member.DataDir)
	program, args := readRelayLog(t, log)
	if want := "plain 127.0.0.1 " + port + " machine user is tester 100%"; args != want {
		t.Errorf("the program is called with %q, not with %q", args, want)
	}
	if err := hosts.Close(); err != nil {
		t.Error(err)
	}
	if !hasEnded(program) {
		t.Errorf("process %d of ProxyCommand is still running after Close", program)
	}

	// A jump host is reached by its own command, and etcd through that machine.
	os.Remove(log)
	_, h = c.newHost("behind", nil)
	if err := h.Check(t.Context()); err != nil {
		t.Errorf("a jump host with a ProxyCommand: %v", err)
	}
	if _, args := readRelayLog(t, log); !strings.HasPrefix(args, "plain 127.0.0.1 "+port+" machine ") {
		t.Errorf("the jump host's program is called with %q", args)
	}
	os.Remove(log)
	tunnel := NewTunnel(Options{})
	conn, err := tunnel.Dial(t.Context(), net.JoinHostPort(s.name, port), "ssh://tester@machine")
	if err != nil {
		t.Fatalf("an address that only the machine resolves is not reached through its ProxyCommand: %v", err)
	}
	program, _ = readRelayLog(t, log)
	conn.Close()
	tunnel.Close()
	if !hasEnded(program) {
		t.Errorf("process %d of ProxyCommand is still running after the tunnel was closed", program)
	}

	// When the program is killed, there is a new connection.
	os.Remove(log)
	_, h = c.newHost("machine", nil)
	if err := h.Stage(t.Context(), stage, db); err != nil {
		t.Fatal(err)
	}
	program, _ = readRelayLog(t, log)
	os.Remove(log)
	if err := syscall.Kill(program, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if err := h.Stage(t.Context(), stage, db); err != nil {
		t.Errorf("after the program was killed: %v", err)
	}
	if again, _ := readRelayLog(t, log); again == program {
		t.Error("there was no new connection, so the test shows nothing")
	}
	waitFor(t, "the killed program to be reaped", func() bool { return hasEnded(program) })

	// ssh(1) runs the program with the same arguments.
	const ssh = "ssh"
	need.Programs(t, ssh)
	failing, log := c.relayCommand("fail")
	file := c.file("config", strings.ReplaceAll(config, command, failing))
	_, h = c.newHost("machine", nil)
	if err := h.Check(t.Context()); err == nil {
		t.Error("Check succeeds with a program that fails")
	}
	_, ours := readRelayLog(t, log)
	os.Remove(log)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, ssh, "-F", file, "-o", "BatchMode=yes", "tester@machine", "true")
	if out, err := cmd.CombinedOutput(); err == nil {
		t.Errorf("ssh succeeds with a program that fails: %s", out)
	}
	if _, theirs := readRelayLog(t, log); ours != theirs {
		t.Errorf("the program is called with %q, by ssh itself with %q", ours, theirs)
	}
}

// TestProxyCommandFails shows that an error has the program's error output, that a program is ended after a time limit,
// and that none of its processes are left.
func TestProxyCommandFails(t *testing.T) {
	c := newClient(t)
	t.Setenv("SHELL", "/bin/sh")
	s := startServer(t, c.key.PublicKey())
	c.writeKnownHosts(s)
	another, _ := newSigner(t)
	config := "Host machine\n  HostName 127.0.0.1\n  Port " + s.addr[strings.LastIndex(s.addr, ":")+1:] + "\n"
	check := func(ctx context.Context, lines string) error {
		t.Helper()
		c.file("config", config+lines+"\n")
		_, h := c.newHost("machine", nil)
		return h.Check(ctx)
	}
	requireWords := func(err error, words ...string) {
		t.Helper()
		for _, w := range words {
			if err == nil || !strings.Contains(err.Error(), w) {
				t.Errorf("%v\nhas no %q", err, w)
			}
		}
	}

	// An error has the program's exit status only if that is known within a second.
	checkUntilEnded := func(lines string) (err error) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; {
			err = check(t.Context(), lines)
			if err == nil || strings.Contains(err.Error(), " ended: ") || time.Now().After(deadline) {
				return err
			}
		}
	}
	failing, log := c.relayCommand("fail")
	err := checkUntilEnded("ProxyCommand " + failing)
	requireWords(err, "host ssh://tester@machine", "ProxyCommand", " fail 127.0.0.1 ",
		"ended: exit status 9", ": the cause; the end")
	if lost := (*LostError)(nil); !errors.As(err, &lost) || strings.Contains(err.Error(), "banner") {
		t.Errorf("%v", err)
	}
	if program, _ := readRelayLog(t, log); !hasEnded(program) {
		t.Errorf("process %d is still there", program)
	}
	requireWords(checkUntilEnded("ProxyCommand /nonexistent/program"),
		"ProxyCommand \"/nonexistent/program\" ended: exit status 127", "/nonexistent/program")

	// This program and its child do not end on SIGHUP.
	stubborn, log := c.relayCommand("stubborn")
	child := filepath.Join(c.home, "child")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		for ctx.Err() == nil {
			if _, err := os.Stat(log); err == nil {
				cancel()
			}
			time.Sleep(20 * time.Millisecond)
		}
	}()
	err = check(ctx, `ProxyCommand sh -c 'trap "" HUP; sleep 600 2>/dev/null & echo "$! ." >'`+child+
		`'; exec "$@"' - `+stubborn)
	requireWords(err, "still connecting")
	if err != nil && strings.Contains(err.Error(), "ended") {
		t.Errorf("the cause is that requorum ended the program: %v", err)
	}
	if program, _ := readRelayLog(t, log); !hasEnded(program) {
		t.Errorf("process %d is still there", program)
	}
	sleeper, _ := readRelayLog(t, child)
	waitFor(t, "the program's child to end", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", sleeper)) // init has to reap a zombie
		return hasEnded(sleeper) || err == nil && strings.Contains(string(stat), ") Z ")
	})

	requireWords(check(t.Context(), "ConnectTimeout 1\nProxyCommand sleep 600"),
		"no answer within 1s", `ProxyCommand "sleep 600"`)

	// The host key is checked as on other connections.
	s.key = another
	c.writeKnownHosts(s)
	plain, log := c.relayCommand("plain")
	err = check(t.Context(), "ProxyCommand "+plain)
	var wrong *HostKeyError
	if !errors.As(err, &wrong) || strings.Contains(err.Error(), "ProxyCommand \"") {
		t.Errorf("a host with another key: %v", err)
	}
	if program, _ := readRelayLog(t, log); !hasEnded(program) {
		t.Errorf("process %d is still there", program)
	}
}

func TestProxyCommandTokens(t *testing.T) {
	for _, c := range []struct{ text, host, user, want, wrong string }{
		{"nc %h %p", "10.0.0.1", "u", "nc 10.0.0.1 22", ""},
		{"nc %h %p", "[fe80::1]", "u", "nc fe80::1 22", ""},
		{"%n%%h %r", "h", "u@x", "name%h u@x", ""},
		{"nc %h%", "h", "u", "", "single %"},
		{"nc %d", "h", "u", "", "has %d, but only"},
		{"nc %h", "$(id)", "u", "", "%h would be \"$(id)\""},
		{"nc %h", "-oX", "u", "", "%h would be"},
		{"nc %r", "h", "a b", "", "%r would be"},
		{"nc %h", "h", "a b", "nc h", ""}, // %r is not used
	} {
		got, err := settings{name: "name", user: c.user}.expandProxy(c.text, c.host, "22")
		if got != c.want || (err == nil) != (c.wrong == "") || err != nil && !strings.Contains(err.Error(), c.wrong) {
			t.Errorf("%q for %s@%s: %q, %v", c.text, c.user, c.host, got, err)
		}
	}
}
