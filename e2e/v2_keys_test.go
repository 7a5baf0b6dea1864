package e2e

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// writeV2 sends a request to the keys of API v2, which must succeed.
func (s *site) writeV2(method, path string) {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.Members[0].ClientURL+"/v2/keys"+path, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusBadRequest {
		s.t.Fatalf("%s %s: %s", method, path, response.Status)
	}
}

// No backup has the keys of API v2. They are named, and no command gives them up without a flag.
func TestV2Keys(t *testing.T) {
	t.Parallel()
	for _, version := range []string{etcdtest.V34, etcdtest.V35} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1, Version: version,
				ExtraFlags: []string{"--enable-v2", "--snapshot-count=20"}}})
			s.put(1, 3)
			s.backup()
			plan := strings.Fields("restore dcs --plan --replace-healthy dcs")

			s.writeV2(http.MethodPut, "/old/a?value=1")
			s.writeV2(http.MethodPost, "/old/queue?value=1")
			s.writeV2(http.MethodDelete, "/old?recursive=true")
			s.writeV2(http.MethodPut, "/empty?dir=true")
			mustLack(t, s.run("check", "dcs"), "API v2")
			s.run(plan...).Exits(t, command.ExitOK)

			// The first key is only in a raft snapshot, and the second one in the log after it.
			s.writeV2(http.MethodPut, "/network/config?value=1")
			s.put(4, 30)
			s.writeV2(http.MethodPut, "/network/subnet?value=2&ttl=3600")
			s.backup()
			s.run("check", "dcs").Exits(t, command.ExitError, "API v2")
			s.run("config", "check").Exits(t, command.ExitPartly, "API v2")
			initialized := s.run("-c", filepath.Join(s.dir, "new.yaml"), "init", "new", "--endpoints", s.endpoints[0],
				"--store", filepath.Join(s.dir, "new"), "--unencrypted")
			if !strings.Contains(fmt.Sprint(initialized), "API v2") {
				t.Errorf("init does not name the keys:\n%s", initialized)
			}
			s.run(plan...).Exits(t, command.ExitRefused, "2 keys", "--accept-unverified /v2/keys")

			s.Kill(t)
			s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "2 keys")
			mustLack(t, s.run("restore", "dcs", "--yes", "--accept-unverified", "/v2/keys").
				Exits(t, command.ExitOK, "2 keys of API v2"), "loses nothing")
			s.run("runs", "prune", "dcs").Exits(t, command.ExitRefused, "2 keys of API v2", "--discard-writes")
			s.run("runs", "prune", "dcs", "--discard-writes").Exits(t, command.ExitOK)
		})
	}
}

// No client can use the v2 keys of an etcd that runs without API v2, so they do not stop a repair.
func TestV2KeysAfterV2IsOff(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Version: etcdtest.V35, ExtraFlags: []string{"--enable-v2"}}})
	s.writeV2(http.MethodPut, "/old?value=1")
	s.put(1, 3)
	s.Stop(t)
	for _, m := range s.Members {
		m.Args = slices.DeleteFunc(m.Args, func(arg string) bool { return arg == "--enable-v2" })
	}
	s.Start(t)
	want := s.rows()
	s.backup()
	for _, m := range s.Members[1:] {
		m.Kill(t)
		m.Wipe(t)
	}
	s.run("repair", "--yes").Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, want, s.rows())
	s.run("runs", "prune", "dcs").Exits(t, command.ExitRefused, "--discard-writes")
}
