package ssh

import (
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// TestSettings evaluates a configuration with ssh(1).
func TestSettings(t *testing.T) {
	need.Programs(t, "ssh")
	c := newClient(t)
	ssh := func(name string) string { return filepath.Join(c.home, ".ssh", name) }
	c.file("config", `
Host db1
  HostName 10.0.0.1
  User etcd
  Port 2222
  IdentityFile ~/.ssh/%h.key
  IdentityFile "~/.ssh/second key"
  IdentitiesOnly yes
  UserKnownHostsFile `+ssh("a")+` `+ssh("b")+`
  GlobalKnownHostsFile none
  HostKeyAlias database
  ConnectTimeout 1m
Match originalhost db3 exec true
  Port 33
Host db*
  User nobody
  Port 9
`)
	s := resolve(t, Options{}, "ssh://db1")
	if s.addr != "10.0.0.1:2222" || s.user != "etcd" || s.knownAs != "database:22" || len(s.jumps) != 0 {
		t.Errorf("db1: %+v", s)
	}
	if s.timeout != time.Minute {
		t.Errorf("ConnectTimeout 1m is %s", s.timeout)
	}
	if want := []string{ssh("10.0.0.1.key"), ssh("second key")}; !slices.Equal(s.identityFiles, want) ||
		!s.identitiesOnly {
		t.Errorf("identity files %q, not %q and no other keys", s.identityFiles, want)
	}
	if want := []string{ssh("a"), ssh("b")}; !slices.Equal(s.knownHosts, want) {
		t.Errorf("known_hosts files %q, not %q", s.knownHosts, want)
	}
	if s = resolve(t, Options{}, "ssh://root@db1:22"); s.addr != "10.0.0.1:22" || s.user != "root" {
		t.Errorf("the URL does not take precedence: %+v", s)
	}
	s = resolve(t, Options{IdentityFiles: []string{"/k"}, KnownHosts: []string{"/h"}}, "ssh://db1")
	if !slices.Equal(s.identityFiles, []string{"/k"}) || !slices.Equal(s.knownHosts, []string{"/h"}) {
		t.Errorf("the options do not take precedence: %+v", s)
	}
	if s = resolve(t, Options{}, "ssh://db3"); s.addr != "db3:33" || s.user != "nobody" {
		t.Errorf("\"Match exec\" has no effect: %+v", s)
	}
	s = resolve(t, Options{}, "ssh://[::1]:33")
	if s.addr != "[::1]:33" || s.knownAs != "[::1]:33" || len(s.identityFiles) != 0 || s.identitiesOnly ||
		s.knownHosts[0] != ssh("known_hosts") || s.timeout != dialTimeout {
		t.Errorf("an address that is not in the configuration: %+v", s)
	}
	if s = resolve(t, Options{Config: c.file("other", "Host db1\n  Port 77\n")}, "ssh://db1"); s.addr != "db1:77" {
		t.Errorf("another configuration: %+v", s)
	}
}

// TestRoutes evaluates ProxyJump and ProxyCommand.
func TestRoutes(t *testing.T) {
	need.Programs(t, "ssh")
	c := newClient(t)
	c.file("config", `
Host two
  ProxyJump ops@jump1:2200,jump2
Host jump1
  ProxyJump first
Host jump2
  HostName 10.0.0.22
  ProxyJump none
Host tokens
  HostName db.example
  ProxyJump jump.%n,ops@jump.%h:2200
Host addresses
  ProxyJump ops@10.0.0.9:2200,[fe80::1]:22
Host command
  ProxyCommand nc %h %p
  ProxyJump jump1
Host both
  ProxyJump first,command
Host through
  ProxyJump command
Host straight
  ProxyCommand none
  ProxyJump jump1
Host other
  ProxyJump none
  ProxyCommand nc %h %p
  ProxyJump jump1
`)
	me := currentUser()
	for _, test := range []struct{ host, jumps, command string }{
		{"two", me + "@first:22 ops@jump1:2200 " + me + "@10.0.0.22:22", ""},
		{"tokens", me + "@jump.tokens:22 ops@jump.db.example:2200", ""},
		{"addresses", "ops@10.0.0.9:2200 " + me + "@[fe80::1]:22", ""},
		{"command", "", "nc command 22"}, // the first of both settings counts
		{"both", me + "@first:22 " + me + "@command:22", ""},
		{"through", me + "@command:22(nc command 22)", ""},
		{"straight", "", ""},
		{"other", "", "nc other 22"},
	} {
		s := resolve(t, Options{}, "ssh://"+test.host)
		var jumps []string
		for _, j := range s.jumps {
			jump := j.user + "@" + j.addr
			if j.proxyCommand != "" {
				jump += "(" + j.proxyCommand + ")"
			}
			jumps = append(jumps, jump)
		}
		if got := strings.Join(jumps, " "); got != test.jumps || s.proxyCommand != test.command {
			t.Errorf("%s is reached through %q and command %q, not through %q and %q",
				test.host, got, s.proxyCommand, test.jumps, test.command)
		}
		if s.indirect() != (test.jumps+test.command != "") {
			t.Errorf("%s: indirect is %t", test.host, s.indirect())
		}
	}
}

func TestWrongSettings(t *testing.T) {
	need.Programs(t, "ssh")
	c := newClient(t)
	config := c.file("config", "Host circle\n  ProxyJump back\nHost back\n  ProxyJump circle\nHost wrong\n  "+
		"ProxyCommand nc %h %d\nHost revoked\n  RevokedHostKeys /etc/revoked\n")
	mistake := c.file("mistake", "Host db1\n  Port\n")
	missing := filepath.Join(c.home, "missing")
	for _, test := range []struct{ config, url, want string }{
		{"", "ssh://circle", "leads in a circle"},
		{"", "ssh://wrong", "ProxyCommand of wrong"},
		{"", "ssh://revoked", "mark such keys with @revoked"},
		{"", "http://db1", "not of the form"},
		{"", "ssh://", "not of the form"},
		{"", "ssh://-oProxyCommand=true", "ssh"},
		{mistake, "ssh://db1", mistake + " line 2"},
		{missing, "ssh://db1", missing},
	} {
		_, err := (Options{Config: test.config}).withCache().settings(t.Context(), test.url)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, not %q", test.url, err, test.want)
		}
	}
	c.file("config", "Host db1\n  Port\n")
	if _, err := (Options{}).withCache().settings(t.Context(), "ssh://db1"); err == nil ||
		!strings.Contains(err.Error(), config) {
		t.Errorf("a mistake in %s: %v", config, err)
	}
}

// TestNoHome looks for the home directory of a service, whose environment may not name it.
func TestNoHome(t *testing.T) {
	u, err := user.Current()
	if err != nil || u.HomeDir == "" {
		t.Skip("the current user has no home directory")
	}
	t.Setenv("HOME", "")
	if got, want := (localUser{}).home("config"), filepath.Join(u.HomeDir, ".ssh", "config"); got != want {
		t.Errorf("the configuration is expected at %s, not %s", got, want)
	}
}
