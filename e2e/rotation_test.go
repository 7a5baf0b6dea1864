package e2e

import (
	"context"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// replaceFirstMember adds a member at a new address, and removes the oldest one.
func (s *site) replaceFirstMember() {
	s.t.Helper()
	old, id := s.Members[0], s.Members[0].ID(s.t)
	s.AddMember(s.t)
	s.Members = s.Members[1:]
	client := s.Client(s.t)
	until(s.t, "the removal of "+old.Name, func() bool {
		ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
		defer cancel()
		_, err := client.MemberRemove(ctx, id)
		return err == nil || strings.Contains(err.Error(), "member not found")
	})
	old.Kill(s.t)
	s.WaitHealthy(s.t)
}

// The members are replaced one by one, until no configured endpoint is left. Then serve restarts.
func TestMembersAreReplaced(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly) // etcd makes each change of its members wait for 5 s
	s := newSite(t, siteOptions{plain: true, cluster: "    capture: 1s"})
	whole := string(read(t, s.dir+"/requorum.yaml"))
	s.file("with-members.yaml", whole)
	s.replace(whole[strings.Index(whole, "    members:"):strings.Index(whole, "\nstores:")], "")
	awaitCapture := func() {
		revision := etcdtest.Put(t, s.Client(t), "/app/key", "value")
		until(t, "the change is stored", func() bool {
			return slices.ContainsFunc(s.propExact(), func(r propRange) bool { return r.Last >= revision })
		})
	}

	first := s.backup()
	serve := s.propServe()
	for range 3 {
		awaitCapture()
		s.replaceFirstMember()
		s.run("check").Exits(t, command.ExitOK, "3 of 3")
	}
	serve.Signal(t, syscall.SIGTERM)
	serve.Wait(t).Exits(t, command.ExitOK)

	serve = s.propServe()
	awaitCapture()
	if last := s.backup(); last.Line != first.Line || len(last.Warnings) > 0 {
		t.Errorf("the backup is in line %s with warnings %q, want %s and none", last.Line, last.Warnings, first.Line)
	}
	if ranges := s.propExact(); len(ranges) != 1 {
		t.Errorf("the stored changes have a gap: %+v", ranges)
	}
	s.run("check").Exits(t, command.ExitOK, "3 of 3")
	serve.Signal(t, syscall.SIGTERM)
	serve.Wait(t).Exits(t, command.ExitOK)

	var result struct{ Serving string }
	s.run("-c", "with-members.yaml", "backup").Exits(t, command.ExitOK)
	r := s.run("-c", "with-members.yaml", "check", "-o", "json")
	if r.Decode(t, &result); result.Serving != "yes" || strings.Contains(r.Stdout, "requorum restore") {
		t.Errorf("with the old members in the configuration:\n%s", r)
	}

	// Without the spool, only an unsigned manifest names the members.
	if err := os.RemoveAll(s.spool); err != nil {
		t.Fatal(err)
	}
	r = s.run("check", "-o", "json")
	r.Decode(t, &result)
	if result.Serving != "unknown" || !strings.Contains(r.Stdout, "config update") ||
		strings.Contains(r.Stdout, "requorum restore") {
		t.Errorf("without the remembered members:\n%s", r)
	}
}
