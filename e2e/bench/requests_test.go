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

// TestRequestCounts fails if the requests of a command grow with the backups, the records, the captured changes or the
// other clusters of a store.
func TestRequestCounts(t *testing.T) {
	need.Tier(t, need.CI)
	program := t.TempDir() + "/requorum"
	must(t, command.Build(program))
	s := newAgedSite(t, program, storeAge{hours: 24, every: 1, detailedHours: 1, neighbours: 20})
	costs := append(costsOfOutage(), s.costOfBackup())
	for i := range costs {
		costs[i].inARow = 0 // beside other tests, the gate splits round trips
	}
	s.checkCosts(t, costs)
}

// TestRequests is TestRequestCounts with older stores and more commands. It also fails if a command waits for its
// requests one after the other. With REQUORUM_BENCH_WITH=COMMIT, it runs the program of that commit.
func TestRequests(t *testing.T) {
	need.Tier(t, need.Nightly) // it needs an idle machine
	var program string
	commit := os.Getenv("REQUORUM_BENCH_WITH")
	if commit != "" {
		program = command.AtCommit(t, commit)
	} else {
		program = t.TempDir() + "/requorum"
		must(t, command.Build(program))
	}
	newSite := func(t *testing.T, age storeAge) *agedSite {
		age.neighbours, age.isReleased = 99, commit != ""
		return newAgedSite(t, program, age)
	}

	t.Run("week", func(t *testing.T) {
		s := newSite(t, week)
		s.checkCosts(t, slices.Concat(costsOfOutage(), s.costsOfRoutine(), []cost{s.costOfBackup()}))
		t.Run("serve", s.checkServe)
	})
	t.Run("daily", func(t *testing.T) {
		s := newSite(t, daily)
		s.checkCosts(t, append(costsOfOutage(), s.costOfBackup()))
	})
}

// A cost is the most that a command may ask of the store.
type cost struct {
	name     string
	args     []string
	isLost   bool // etcd has lost its data dir
	isRepeat bool // this machine has run the command before
	shows    string

	requests int
	inARow   int // round trips; 0 is any number
}

// costsOfOutage are those of the commands that a person waits for while etcd is down, and that of the check before.
func costsOfOutage() []cost {
	return []cost{
		{name: "get", args: []string{"get", "dcs", agedKey(0)}, shows: "running", requests: 100, inARow: 12},
		{name: "check", args: []string{"check", "dcs"}, isRepeat: true, shows: " 0 problems", requests: 15, inARow: 8},
		{name: "restore", args: []string{"restore", "dcs", "--yes", "--data-dir", newPath}, isLost: true,
			shows: "plus captured changes", requests: 120, inARow: 15},
		{name: "repair", args: []string{"repair", "dcs", "--plan"}, isLost: true, shows: "plus captured changes",
			requests: 130, inARow: 20},
	}
}

// costOfBackup has 20 requests of its own, one for each of the last 8 changes, with which the cluster is compared, and
// one for the record of an earlier drill.
func (s *agedSite) costOfBackup() cost {
	return cost{name: "backup", args: []string{"backup", "dcs"}, shows: fmt.Sprint(s.revision), requests: 20 + 8 + 1,
		inARow: 12}
}

// costsOfRoutine are those of the other commands, on the store of a week.
func (s *agedSite) costsOfRoutine() []cost {
	const lastHour = 50 // objects of changes, just before serve joins them
	key := agedKey(0)
	return []cost{
		{name: "log", args: []string{"log", "dcs", key}, shows: key, requests: 30 + lastHour},
		{name: "runs", args: []string{"runs", "dcs"}, shows: "backup", requests: 70},
		{name: "ranges", args: []string{"list", "dcs", "--ranges"}, isRepeat: true, shows: fmt.Sprint(s.revision),
			requests: 30},
		{name: "past", args: []string{"restore", "dcs", "--yes", "--data-dir", newPath, "--at", "3d ago"},
			isLost: true, shows: "exactly revision", requests: 100 + 1},

		// These change the store. The first two check the signature of every manifest.
		{name: "verify", args: []string{"verify", "dcs"}, shows: "ok (full)", requests: 50 + week.hours + lastHour},
		{name: "config", args: []string{"config", "check"}, shows: "would work", requests: 150 + 2*week.hours + lastHour},
		// The choice of the state, the restore, the proof of the changes and the readiness each read the last hour.
		{name: "drill", args: []string{"drill", "dcs"}, requests: 200 + 4*lastHour},
	}
}

// keptConnections is the most connections that a command may open. It is what the client of S3 keeps.
const keptConnections = 128

// splitWaves is the number of further round trips that a command may show. A waveGate stops waiting for a client that
// gets no processor for a second, and then counts one wave as two.
const splitWaves = 1

func (s *agedSite) checkCosts(t *testing.T, costs []cost) {
	for _, c := range costs {
		t.Run(c.name, func(t *testing.T) {
			if s.forget(t); c.isLost {
				defer s.loseMember(t)()
			}
			run := func() { s.run(t, s.withNewPath(t, c.args)...).Exits(t, command.ExitOK, c.shows) }
			if c.isRepeat {
				run()
			}

			s.proxy.take()
			s.proxy.connections.Store(0)
			var trips waves
			if c.inARow > 0 {
				trips = s.proxy.countWaves(run)
			} else {
				run()
			}
			answered := len(s.proxy.answered()) // on a busy machine, a timeout repeats a request
			made, connections := s.proxy.take(), s.proxy.connections.Load()

			t.Logf("%d requests on %d connections: %v%v", len(made), connections, made, trips)
			if answered > c.requests {
				t.Errorf("%d requests, want at most %d", answered, c.requests)
			}
			if len(trips) > c.inARow+splitWaves {
				t.Errorf("%d round trips in a row, want at most %d", len(trips), c.inARow)
			}
			if connections > keptConnections {
				t.Errorf("%d connections, want at most %d", connections, keptConnections)
			}
		})
	}
}

// checkServe fails if serve reads a manifest or a record twice.
func (s *agedSite) checkServe(t *testing.T) {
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
}
