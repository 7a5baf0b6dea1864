package ssh

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// resolve returns the settings for a URL.
func resolve(t *testing.T, o Options, url string) settings {
	t.Helper()
	s, err := o.withCache().settings(t.Context(), url)
	if err != nil {
		t.Fatalf("%s: %v", url, err)
	}
	return s
}

// fakeSSH puts a program with the name ssh into PATH, which contains nothing else.
func fakeSSH(t *testing.T, script string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
}

// TestVersions reads what `ssh -G` of different versions prints. OpenSSH 8.0 (RHEL 8) leaves "~" in all file names.
// Later versions expand it in the known_hosts files and the agent's socket, and print more keywords.
func TestVersions(t *testing.T) {
	c := newClient(t)
	ssh := func(name string) string { return filepath.Join(c.home, ".ssh", name) }
	const common = `hostname 10.0.0.1
port 2222
user etcd
identitiesonly yes
identityfile none
identityfile ~/.ssh/%h.key
identityfile ~/.ssh/second key
certificatefile ~/.ssh/cert
connecttimeout 60
globalknownhostsfile /etc/ssh/ssh_known_hosts /etc/ssh/ssh_known_hosts2
`
	for version, lines := range map[string]string{
		"OpenSSH 8.0": "userknownhostsfile ~/.ssh/a ~/.ssh/b b\nidentityagent " +
			"~/.ssh/agent.%h\nchallengeresponseauthentication yes\n" +
			"canonicalizePermittedcnames a:b\nhostbasedkeytypes x\n",
		"OpenSSH 9.2": "host db1\nuserknownhostsfile " + ssh("a") + " " + ssh("b b") + "\nidentityagent " +
			ssh("agent.10.0.0.1") +
			"\naddressfamily any\nproxyusefdpass no\nverifyhostkeydns false\nhostbasedauthentication " +
			"no\nsecuritykeyprovider internal\n",
	} {
		t.Run(version, func(t *testing.T) {
			fakeSSH(t, "while read -r line; do echo \"$line\"; done <<'END'\n"+common+lines+"END")
			s := resolve(t, Options{}, "ssh://db1")
			if s.addr != "10.0.0.1:2222" || s.user != "etcd" || s.timeout != time.Minute || !s.identitiesOnly ||
				s.agent != ssh("agent.10.0.0.1") {
				t.Errorf("%+v", s)
			}
			if want := []string{ssh("10.0.0.1.key"), ssh("second key")}; !slices.Equal(s.identityFiles, want) {
				t.Errorf("identity files %q, not %q", s.identityFiles, want)
			}
			if want := []string{ssh("cert")}; !slices.Equal(s.certificateFiles, want) {
				t.Errorf("certificate files %q, not %q", s.certificateFiles, want)
			}
			want := []string{ssh("a"), ssh("b b"), "/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2"}
			if !slices.Equal(s.knownHosts, want) {
				t.Errorf("known_hosts files %q, not %q", s.knownHosts, want)
			}
			for _, err := range []error{errCertificate, keyError{errCertificate}, errors.New("no connection")} {
				if got := s.config.mention(err); got.Error() != err.Error() {
					t.Errorf("defaults are reported as unsupported: %v", got)
				}
			}
		})
	}
}

// TestConfigCache shows that ssh runs once for each host, and again after an error.
func TestConfigCache(t *testing.T) {
	c := newClient(t)
	log := filepath.Join(c.home, "log")
	fakeSSH(t, "echo \"$*\" >>'"+log+"'\n[ -e '"+log+".ok' ] || { echo 'config line 3: a mistake' >&2; exit 255; "+
		"}\necho user u")
	runs := func() int {
		b, err := os.ReadFile(log)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(string(b), "\n")
	}
	o := Options{}.withCache()
	_, err := o.settings(t.Context(), "ssh://db1")
	if err == nil || !strings.Contains(err.Error(), "host ssh://db1: ssh -G db1: config line 3: a mistake; correct "+
		"the SSH configuration") {
		t.Errorf("a mistake in the configuration: %v", err)
	}
	if err := os.WriteFile(log+".ok", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			if s, err := o.settings(t.Context(), "ssh://db1"); err != nil || s.user != "u" {
				t.Errorf("%+v, %v", s, err)
			}
		})
	}
	wg.Wait()
	if n := runs(); n != 2 {
		t.Errorf("ssh ran %d times for one host, not once more after the error", n)
	}
	if _, err := o.settings(t.Context(), "ssh://db2"); err != nil || runs() != 3 {
		t.Errorf("ssh ran %d times after a second host: %v", runs(), err)
	}
}

// TestNoSSH resolves hosts without an ssh program, and with one that refuses to run for a user without a passwd entry.
// Hosts that need no settings work. General settings that are not read are named, and settings for the host are an
// error.
func TestNoSSH(t *testing.T) {
	for reason, script := range map[string]string{
		"this machine has no ssh program": "",
		"ssh does not run for user ID":    "echo 'No user exists for uid 65532' >&2; exit 255",
	} {
		t.Run(reason, func(t *testing.T) {
			c := newClient(t)
			if t.Setenv("PATH", t.TempDir()); script != "" {
				fakeSSH(t, script)
			}
			others := c.file("others", "# hosts\nHost db2 web*\n  Port 77\n")
			s := resolve(t, Options{Config: others, KnownHosts: []string{"/h"}}, "ssh://op@10.0.0.1:2222")
			if s.addr != "10.0.0.1:2222" || s.user != "op" || s.timeout != dialTimeout ||
				!slices.Equal(s.knownHosts, []string{"/h"}) {
				t.Errorf("%+v", s)
			}
			if s = resolve(t, Options{}, "ssh://db1"); s.addr != "db1:22" || s.user != currentUser() ||
				s.knownHosts[0] != s.local.home("known_hosts") {
				t.Errorf("%+v", s)
			}
			file := c.file("config", "Host *\n  Port 77\nHost db1\n  HostName 10.0.0.1\n")
			var log strings.Builder
			_, h := c.newHost("127.0.0.1:1", func(o *Options) { o.Log = slog.New(slog.NewTextHandler(&log, nil)) })
			for _, text := range []string{log.String(), h.Check(t.Context()).Error()} {
				if !strings.Contains(text, file) || !strings.Contains(text, "has no effect, because "+reason) {
					t.Errorf("%q does not report that %s was not read", text, file)
				}
			}
			for _, test := range []struct{ config, url string }{{"", "ssh://db1"}, {file, "ssh://db1"},
				{file, "ssh://db2"}} {
				_, err := (Options{Config: test.config}).withCache().settings(t.Context(), test.url)
				if err == nil || !strings.Contains(err.Error(), file+" has settings for db") ||
					!strings.Contains(err.Error(), reason) {
					t.Errorf("%s with ssh.config %q: %v", test.url, test.config, err)
				}
			}
		})
	}
}

// TestSettingsFor finds out whether a host needs ssh(1) to evaluate its settings.
func TestSettingsFor(t *testing.T) {
	for _, test := range []struct {
		text           string
		named, general bool
	}{
		{"", false, false},
		{"# User u\n\nHost db1\nHost db2\n  User u\n", false, false},
		{"User u\n", false, true},
		{"Include more\n", false, true},
		{"Host=*\n\tUser u\n", false, true},
		{"Host db2\nMatch host db1\n User u\n", false, true},
		{"host web \"db?\"\n User u\n", true, false},
		{"Host !db1 db*\n User u\n", false, false},
		{"Host db* !db1\n User u\n", false, false},
	} {
		if named, general := settingsFor("db1", test.text); named != test.named || general != test.general {
			t.Errorf("%q has settings for db1: %t, and general ones: %t", test.text, named, general)
		}
	}
}

// TestEvaluationEnds shows that a command of the configuration that hangs does not outlive the call.
func TestEvaluationEnds(t *testing.T) {
	need.Programs(t, "ssh")
	c := newClient(t)
	pidFile := filepath.Join(c.home, "pid")
	c.file("config", `Match exec "echo $$ . >`+pidFile+`; exec sleep 600"`+"\nUser u\n")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		for ctx.Err() == nil {
			if b, err := os.ReadFile(pidFile); err == nil && strings.HasSuffix(string(b), "\n") {
				cancel()
			}
			time.Sleep(20 * time.Millisecond)
		}
	}()
	if _, err := (Options{}).withCache().settings(ctx, "ssh://db1"); !errors.Is(err, context.Canceled) {
		t.Errorf("a command that hangs: %v", err)
	}
	program, _ := readRelayLog(t, pidFile)
	waitFor(t, "the command of \"Match exec\" to end", func() bool { return hasEnded(program) })
}
