package bench

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	library "github.com/requorum/requorum"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

func TestMain(m *testing.M) {
	library.RunChild()
	m.Run()
}

// TestRequests fails if the requests of a command grow with the store, and not with what the command needs. With
// REQUORUM_BENCH_WITH=COMMIT, it runs the program of that commit.
func TestRequests(t *testing.T) {
	need.Tier(t, need.CI)
	var program string
	if commit := os.Getenv("REQUORUM_BENCH_WITH"); commit != "" {
		program = command.AtCommit(t, commit)
	} else {
		program = t.TempDir() + "/requorum"
		must(t, command.Build(program))
	}
	s := newAgedSite(t, program, week)
	last, key := fmt.Sprint(s.revision), agedKey(0)
	const lastHour = int(perHour) // objects of changes

	for _, c := range []struct {
		name     string
		args     []string
		isLost   bool // etcd has lost its data dir
		isRepeat bool // this machine has run the command before
		shows    string
		limit    int
	}{
		{name: "get", args: []string{"get", "dcs", key}, shows: "running", limit: 30 + lastHour},
		{name: "log", args: []string{"log", "dcs", key}, shows: key, limit: 30 + lastHour},
		{name: "check", args: []string{"check", "dcs"}, isRepeat: true, shows: " 0 problems", limit: 60},
		{name: "runs", args: []string{"runs", "dcs"}, shows: "backup", limit: 70},
		{name: "ranges", args: []string{"list", "dcs", "--ranges"}, isRepeat: true, shows: last, limit: 30},
		{name: "restore", args: []string{"restore", "dcs", "--yes", "--data-dir", s.newPath(t)}, isLost: true,
			shows: "plus later writes", limit: 100 + lastHour},
		{name: "past", args: []string{"restore", "dcs", "--yes", "--data-dir", s.newPath(t), "--at", "3d ago"},
			isLost: true, shows: "exactly revision", limit: 100 + 1},
		{name: "repair", args: []string{"repair", "dcs", "--plan"}, isLost: true, shows: "plus later writes",
			limit: 100 + lastHour},

		// These change the store. The first two check the signature of every manifest.
		{name: "verify", args: []string{"verify", "dcs"}, shows: "ok (full)", limit: 50 + week.hours + lastHour},
		{name: "config", args: []string{"config", "check"}, shows: "would work", limit: 150 + 2*week.hours + lastHour},
		// The choice of the state, the restore, the proof of the changes and the readiness each read the last hour.
		{name: "drill", args: []string{"drill", "dcs"}, limit: 300 + 4*lastHour},
		{name: "backup", args: []string{"backup", "dcs"}, shows: last, limit: 50},
	} {
		t.Run(c.name, func(t *testing.T) {
			if s.forget(t); c.isLost {
				defer s.loseMember(t)()
			}
			if c.isRepeat {
				s.run(t, c.args...)
			}
			s.proxy.take()
			result := s.run(t, c.args...)
			made := s.proxy.take()
			t.Logf("%d requests: %v", len(made), made)
			result.Exits(t, command.ExitOK, c.shows)
			if len(made) > c.limit {
				t.Errorf("%d requests, want at most %d", len(made), c.limit)
			}
		})
	}

	t.Run("serve", func(t *testing.T) {
		s.forget(t)
		s.proxy.take()
		// A verification, a drill and the route of check read anew on purpose.
		serve, get := s.withConfig(t, " verify:", " #verify:", " drill:", " #drill:").serve(t)
		for _, route := range routes {
			get(route)
		}
		result := serve.Kill(t)
		made := s.proxy.answered()
		t.Logf("%d requests: %v", len(made), made)
		again := slices.DeleteFunc(made.repeated(), func(r request) bool {
			return r.group() != "GET snapshots manifest.json" && (r.group() != "GET runs" || !strings.HasSuffix(r.key, ".json"))
		})
		if len(again) > 0 {
			t.Errorf("serve has read manifests or records again: %v; first %s\n%s", again, again[0].key, result.Stderr)
		}
	})
}
