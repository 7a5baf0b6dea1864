package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// countListings puts a proxy before the bucket. take returns the listings of each folder since its last call.
func (s *site) countListings() (take func() map[string]int) {
	server, err := url.Parse(s.s3.Endpoint)
	proofMust(s.t, err)
	forward := httputil.NewSingleHostReverseProxy(server)

	var mu sync.Mutex
	counts := map[string]int{}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if query := r.URL.Query(); query.Has("prefix") {
			mu.Lock()
			counts[path.Base(query.Get("prefix"))]++
			mu.Unlock()
		}
		forward.ServeHTTP(w, r)
	}))
	s.t.Cleanup(proxy.Close)
	s.replace(s.s3.Endpoint, proxy.URL)

	return func() (taken map[string]int) {
		mu.Lock()
		defer mu.Unlock()
		taken, counts = counts, map[string]int{}
		return taken
	}
}

// The check, the diagnosis and the plan of a repair share their listings, and all steps of a command their login.
func TestGatherOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{s3: true})
	s.put(1, 3)
	s.EnableAuth(t, "secret")
	s.cluster = "    username: root\n    password_file: " + s.file("password", "secret\n")
	s.configure()
	takeListings := s.countListings()

	for _, args := range [][]string{{"backup", "dcs"}, {"config", "check"}, {"repair", "dcs"}} {
		before := countLogins(t, s.endpoints)
		s.run(args...).Exits(t, command.ExitOK)
		if logins := countLogins(t, s.endpoints) - before; logins != len(s.endpoints) {
			t.Errorf("%v: %d logins", args, logins)
		}
	}

	s.lose()
	takeListings()
	s.run("repair", "dcs", "--plan").Exits(t, command.ExitOK)
	if listed := takeListings(); listed["snapshots"] != 1 || listed["lines"] != 1 {
		t.Errorf("listings before the question: %v", listed)
	}

	s.run("repair", "dcs", "--yes").Exits(t, command.ExitOK)
	if listed := takeListings(); listed["snapshots"] < 2 {
		t.Errorf("the checks after the question must list the backups again: %v", listed)
	}
	if logins := countLogins(t, s.endpoints); logins != len(s.endpoints) {
		t.Errorf("%d logins on the restored members", logins)
	}
}

// A command lists the stores once for each phase: again after a question, after a stop, and before a deletion.
func TestListingsOfCommands(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true, cluster: "    retention: {last: 5}"})
	takeListings := s.countListings()
	s.put(1, 3)
	s.backup()
	expect := func(call string, phases int) {
		takeListings()
		s.run(strings.Fields(call)...).Exits(t, command.ExitOK)
		if listed := takeListings(); listed["snapshots"] == 0 || max(listed["snapshots"], listed["lines"]) > phases {
			t.Errorf("%s has %d phases, and lists %v", call, phases, listed)
		}
	}

	for _, call := range []string{"list dcs", "lines dcs", "show dcs", "verify dcs", "get dcs / --prefix", "check dcs",
		"export dcs -f exported.db", "drill dcs --plan", "restore dcs --plan --replace-healthy dcs"} {
		expect(call, 1)
	}

	const (
		backup  = 3          // before the snapshot; after it; whether the new backup is hidden from listings
		restore = 3 + backup // the plan; before the old data is exchanged; the new line
	)
	expect("backup dcs", backup)
	expect("expire dcs", 2)
	expect("drill dcs", 5) // it includes a restore, and the readiness
	s.lose()
	expect("restore dcs --yes", restore)
	s.lose()
	expect("repair dcs --yes", restore+1) // the diagnosis shares the listing of the plan, and the last check has its own
}
