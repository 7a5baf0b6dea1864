package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// The tests of this file are about what the commands do with held Patroni scopes, and use stand-ins for their nodes.
// What real nodes do with a hold is tested in e2e/patroni.

const scopeSystemID = "7123456789012345678"

// A lonePrimary stands in for the only node of a Patroni scope. It answers and registers while it is on.
type lonePrimary struct {
	scope, url string
	on         atomic.Bool
	wantsLogin atomic.Bool
	seen       atomic.Int64 // when etcd last answered it
	promotions atomic.Int64 // each has begun a timeline

	registering sync.Mutex
}

func (p *lonePrimary) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case !p.on.Load():
		w.WriteHeader(http.StatusBadGateway)
	case p.wantsLogin.Load():
		w.WriteHeader(http.StatusUnauthorized)
	case r.URL.Path == "/config":
		fmt.Fprint(w, `{"ttl":30,"loop_wait":1}`)
	case r.URL.Path == "/patroni":
		fmt.Fprintf(w, `{"state":"running","role":"primary","timeline":%d,"xlog":{"location":%d},"dcs_last_seen":%d,`+
			`"database_system_identifier":%q,"patroni":{"version":"4.1.4","scope":%q,"name":"a"}}`,
			1+p.promotions.Load(), time.Now().UnixMilli(), p.seen.Load(), scopeSystemID, p.scope)
	case r.URL.Path != "/primary":
		w.WriteHeader(http.StatusNotFound)
	}
}

// register writes the node's keys, unless the leader key has a lease or is reserved for another node.
func (p *lonePrimary) register(ctx context.Context, client *clientv3.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	dir := "/service/" + p.scope + "/"
	found, err := client.Get(ctx, dir+"leader")
	if err != nil {
		return err
	}
	p.seen.Store(time.Now().Unix())
	if found.Count > 0 && (found.Kvs[0].Lease != 0 || string(found.Kvs[0].Value) != "a") {
		return nil
	}
	lease, err := client.Grant(ctx, 600)
	if err != nil {
		return err
	}
	_, err = client.Txn(ctx).Then(clientv3.OpPut(dir+"leader", "a", clientv3.WithLease(lease.ID)),
		clientv3.OpPut(dir+"members/a", `{"state":"running","role":"primary","api_url":"`+p.url+`/patroni"}`,
			clientv3.WithLease(lease.ID))).Commit()
	return err
}

// siteWithScopes returns a site with a backup of configured scopes. The last ones are abandoned: their nodes are off.
func siteWithScopes(t *testing.T, members, scopes, abandoned int) (*site, []*lonePrimary) {
	t.Helper()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: members}, cluster: "    agents:\n"})
	client := s.Client(t)
	nodes := make([]*lonePrimary, scopes)
	for i := range nodes {
		listener := etcdtest.Listen(t)
		p := &lonePrimary{scope: fmt.Sprint("db", i), url: "http://" + listener.Addr().String()}
		server := &http.Server{Handler: p, ReadHeaderTimeout: time.Minute}
		go func() { _ = server.Serve(listener) }() // until it is closed
		t.Cleanup(func() { _ = server.Close() })
		etcdtest.Put(t, client, "/service/"+p.scope+"/config", `{"ttl":30,"loop_wait":1}`)
		etcdtest.Put(t, client, "/service/"+p.scope+"/initialize", scopeSystemID)
		if p.on.Store(i < scopes-abandoned); p.on.Load() {
			until(t, "a registration", func() bool { return p.register(t.Context(), client) == nil })
		}
		s.cluster += fmt.Sprintf("      - patroni: {scope: %s, rest: [%q]}\n", p.scope, p.url)
		nodes[i] = p
	}
	var registering sync.WaitGroup
	t.Cleanup(registering.Wait)
	registering.Go(func() {
		for tick := time.Tick(200 * time.Millisecond); t.Context().Err() == nil; <-tick {
			for _, p := range nodes {
				p.registering.Lock()
				isEtcdDown := p.on.Load() && p.register(t.Context(), client) != nil
				p.registering.Unlock()
				if isEtcdDown {
					break
				}
			}
		}
	})
	s.configure()
	s.backup()
	return s, nodes
}

// heldScopes returns the number of scopes that are paused or marked.
func (s *site) heldScopes() (held int) {
	s.t.Helper()
	for _, row := range s.rows() {
		if strings.Contains(row.Value, "pause") || strings.Contains(row.Value, "requorum_hold") {
			held++
		}
	}
	return held
}

// Scopes that are fine share one line, and abandoned ones need no flag.
func TestManyScopes(t *testing.T) {
	t.Parallel()
	s, _ := siteWithScopes(t, 1, 50, 2)
	s.lose()
	plan := s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, "48 clients: all nodes answer",
		"Patroni db49: not all nodes answer")
	result := s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK, "48 clients: no loss detected",
		"Patroni db49: unknown", "Patroni db49: the backup has no member")
	for _, r := range []command.Result{plan, result} {
		if lines := strings.Count(r.Stdout+r.Stderr, "\n"); lines > 80 {
			t.Errorf("%d lines:\n%s", lines, r)
		}
	}
	if held := s.heldScopes(); held > 0 {
		t.Errorf("%d scopes are still held", held)
	}
}

// The nodes fail before etcd does, so the newest backup has no member. An earlier one shows that the scope is in use.
func TestExpiredScopeStaysHeld(t *testing.T) {
	t.Parallel()
	s, nodes := siteWithScopes(t, 1, 1, 0)
	nodes[0].on.Store(false)
	for _, key := range []string{"members/a", "leader"} {
		if _, err := s.Client(t).Delete(t.Context(), "/service/db0/"+key); err != nil {
			t.Fatal(err)
		}
	}
	s.backup()
	s.lose()
	s.run("restore", "dcs", "--yes", "--patroni-config", "bd0="+s.file("settings.json", `{"ttl":30,"loop_wait":1}`)).
		Exits(t, command.ExitError, "--patroni-config bd0 would not be used", "patroni /service/db0")
	s.run("restore", "dcs", "--yes", "--agent-deadline", "2s").Exits(t, command.ExitAgents, "the newest rows may be on a")
	if s.heldScopes() != 1 {
		t.Error("the first node to return would be promoted")
	}

	waits := s.start("restore", "dcs", "--yes")
	waits.WaitStdout(t, "etcd is healthy")
	waits.Signal(t, syscall.SIGTERM)
	waits.Wait(t).Exits(t, command.ExitTerminate, "stopped by")

	s.run("restore", "dcs", "--yes", "--agent-deadline", "13s", "--accept-unverified", "db0").Exits(t,
		command.ExitAgents, "ONLY on the last primary")
	if all := fmt.Sprint(s.rows()); s.heldScopes() != 1 || strings.Contains(all, "requorum_hold") {
		t.Errorf("want a pause without a hold: %s", all)
	}
}

// A run that cannot be resumed is not ended while it holds a scope, because no command could end the hold afterwards.
func TestHoldOutlivesALostMember(t *testing.T) {
	t.Parallel()
	s, nodes := siteWithScopes(t, 3, 1, 0)
	nodes[0].on.Store(false)
	s.lose()
	settings := "db0=" + s.file("settings.json", `{"ttl":30,"loop_wait":1,"postgresql":{"x":"a secret"}}`)
	secret := s.run("-o", "json", "restore", "dcs", "--plan", "--patroni-config", settings).Exits(t, command.ExitOK,
		"differ from the backup's in postgresql.x").Stdout
	s.run("restore", "dcs", "--yes", "--agent-deadline", "2s", "--patroni-config", settings).Exits(t,
		command.ExitAgents, "--accept-unverified /service/db0")
	secret += s.run("-o", "json", "runs", "dcs").Exits(t, command.ExitOK, `"unfinished": {`).Stdout
	if strings.Contains(secret, `"keys": {`) || strings.Contains(secret, "a secret") {
		t.Errorf("the settings of the nodes are shown:\n%s", secret)
	}
	s.run("check", "dcs", "--wait", "2s").Exits(t, 2, "held", "restore dcs")

	s.Members[2].Kill(t)
	s.Members[2].Wipe(t)
	s.run("restore", "dcs", "--yes", "--agent-deadline", "2s").Exits(t, command.ExitAgents, "the newest rows may be on a")
	nodes[0].on.Store(true)
	s.run("replace-member", "dcs", s.Members[2].Name, "--yes").Exits(t, command.ExitOK)
	if s.heldScopes() > 0 {
		t.Error("the scope is still held")
	}
}

// An older configuration could not release the scope, so it must neither end the run nor replace it.
func TestHoldNeedsItsScopeConfigured(t *testing.T) {
	t.Parallel()
	s, nodes := siteWithScopes(t, 3, 1, 0)
	nodes[0].on.Store(false)
	s.lose()
	s.run("restore", "dcs", "--yes", "--agent-deadline", "1s").Exits(t, command.ExitAgents)
	r := s.run("rollback", "dcs", "--yes")
	if r.Exits(t, command.ExitNothing, "still holds its clients"); strings.Contains(r.Stderr, "file:FILE") {
		t.Errorf("the last command does not end the hold:\n%s", r)
	}
	complete := s.cluster
	s.cluster = ""
	s.configure()
	for _, line := range []string{"restore dcs", "restore dcs --from store --replace-healthy dcs", "rollback dcs"} {
		s.run(strings.Fields(line+" --yes")...).Exits(t, command.ExitError, "holds patroni /service/db0")
	}
	s.cluster = complete
	slices.Reverse(s.Members) // their order means nothing
	s.configure()
	nodes[0].on.Store(true)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK)
	if s.heldScopes() > 0 {
		t.Error("the scope is still held")
	}
}

// A scope that is configured during a run must not open without a hold, neither by the run nor by its undoing.
func TestScopeAddedAfterThePlan(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"stop", "prove"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			s, nodes := siteWithScopes(t, 1, 1, 0)
			nodes[0].on.Store(false)
			complete := s.cluster
			s.cluster = ""
			s.configure()
			s.killed(step, "restore", "dcs", "--yes", "--replace-healthy", "dcs", "--accept-unverified", "db0")
			s.cluster = complete
			s.configure()
			if step == "stop" {
				r := s.run("restore", "dcs", "--yes").Exits(t, command.ExitError, "planned without patroni /service/db0")
				words := strings.Fields(r.Stderr)
				s.run("rollback", "dcs", words[len(words)-1], "--yes").Exits(t, 3, "etcd is down")
			} else {
				s.Members[0].Kill(t)
			}
			s.run("restore", "dcs", "--yes", "--agent-deadline", "1s").Exits(t, command.ExitAgents)
			if s.heldScopes() != 1 {
				t.Error("the first node to return would be promoted")
			}
		})
	}
}

// A pasted command must not give rows up for which the last call was waiting.
func TestNextCommandHasNoWithdrawnFlag(t *testing.T) {
	t.Parallel()
	s, nodes := siteWithScopes(t, 1, 1, 0)
	nodes[0].on.Store(false)
	s.lose()
	for _, flags := range [][]string{{"--accept-unverified", "db0"}, nil} {
		r := s.run(append([]string{"restore", "dcs", "--yes", "--agent-deadline", "1s"}, flags...)...)
		if r.Exits(t, command.ExitAgents, "continues from here"); strings.Contains(r.Stderr, "restore dcs --accept") {
			t.Errorf("the next command has the flag:\n%s", r)
		}
	}
}

// siteWithFoundScope returns a site whose only scope is not configured, and the settings that would configure it.
func siteWithFoundScope(t *testing.T) (s *site, node *lonePrimary, settings string) {
	t.Helper()
	s, nodes := siteWithScopes(t, 1, 1, 0)
	settings, s.cluster = s.cluster, ""
	s.configure()
	s.backup()
	return s, nodes[0], settings
}

// A scope that is not configured is held, also instead of a plain start. The run continues with a configuration of the
// scope, and without one.
func TestFoundScopeIsHeld(t *testing.T) {
	t.Parallel()
	s, node, settings := siteWithFoundScope(t)
	node.on.Store(false)
	s.Kill(t)
	s.run("repair", "--plan").Exits(t, command.ExitOK, "after a plain start Patroni could promote")
	s.lose()
	for _, cluster := range []string{"", settings} {
		s.cluster = cluster
		s.configure()
		s.run("restore", "dcs", "--yes", "--agent-deadline", "1s").Exits(t, command.ExitAgents, "every node must report")
		if s.heldScopes() != 1 {
			t.Fatal("the first node to return would be promoted")
		}
	}

	s.cluster = ""
	s.configure()
	node.on.Store(true)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK, "a accepts writes")
	if s.heldScopes() > 0 {
		t.Error("the scope is still held")
	}
}

// A scope that rejects requorum opens paused, and the restore is partly done.
func TestFoundScopeThatWantsALogin(t *testing.T) {
	t.Parallel()
	s, node, _ := siteWithFoundScope(t)
	node.wantsLogin.Store(true)
	s.lose()
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitPartly, "patroni: {scope: db0, ", "patronictl resume db0")
	if all := fmt.Sprint(s.rows()); s.heldScopes() != 1 || strings.Contains(all, "requorum_hold") {
		t.Errorf("want a pause without a hold: %s", all)
	}
}

// stopNode switches the node of the only scope off, and deletes the keys below a prefix.
func (s *site) stopNode(node *lonePrimary, prefixes ...string) {
	node.on.Store(false)
	node.registering.Lock() // a registration under way would bring the keys back
	defer node.registering.Unlock()
	for _, prefix := range prefixes {
		etcdtest.Delete(s.t, s.Client(s.t), "/service/db0/"+prefix, clientv3.WithPrefix())
	}
}

// PostgreSQL's data is gone, and Patroni waits. check and repair say the same, also if the scope is not configured.
func TestScopeWithoutLeaderIsNotHealthy(t *testing.T) {
	t.Parallel()
	s, nodes := siteWithScopes(t, 1, 1, 0)
	s.stopNode(nodes[0], "leader")
	etcdtest.Put(t, s.Client(t), "/service/db0/members/a",
		`{"state":"stopped","role":"uninitialized","api_url":"`+nodes[0].url+`/patroni"}`)

	const cause = "patroni /service/db0 has no leader: no registered node has PostgreSQL's data"
	for _, cluster := range []string{s.cluster, ""} {
		s.cluster = cluster
		s.configure()
		s.run("check", "dcs", "--wait", "1s").Exits(t, 2, cause, "mount the data directories")
		r := s.run("repair", "--yes").Exits(t, command.ExitAgents, cause, "mount the data directories")
		mustLack(t, r, "is healthy")
	}
}

// An election is no outage.
func TestRepairWaitsForAnElection(t *testing.T) {
	t.Parallel()
	s, nodes := siteWithScopes(t, 1, 1, 0)
	etcdtest.Put(t, s.Client(t), "/service/db0/config", `{"ttl":30,"loop_wait":100}`)
	s.stopNode(nodes[0], "leader")
	repair := s.start("repair", "--yes")
	repair.WaitStderr(t, "Waiting for Patroni")
	nodes[0].on.Store(true)
	repair.Wait(t).Exits(t, command.ExitOK, "needs no repair")
}

// patronictl remove has deleted a scope while its node was stopped. The other scope, and all later writes, stay.
func TestRemovedScope(t *testing.T) {
	t.Parallel()
	s, nodes := siteWithScopes(t, 1, 2, 0)
	client := s.Client(t)
	s.stopNode(nodes[0], "")
	etcdtest.Put(t, client, "/later", "stays")
	readOthers := func() string {
		found, err := client.Get(t.Context(), "/service/db1/", clientv3.WithPrefix())
		later, errLater := client.Get(t.Context(), "/later")
		if err != nil || errLater != nil {
			t.Fatal(err, errLater)
		}
		return fmt.Sprint(found.Header.ClusterId, found.Kvs, later.Kvs)
	}
	others := readOthers()

	said := []string{"patroni /service/db0 was removed", ", between 20", "requorum repair"}
	mustLack(t, s.run("check", "dcs", "--wait", "1s", "-v").Exits(t, 2, said...), "API v2")
	s.backup()
	s.run("repair", "--plan").Exits(t, command.ExitOK)
	if strings.Contains(fmt.Sprint(s.rows()), "/service/db0/") {
		t.Fatalf("a plan has written keys: %v", s.rows())
	}

	repair := s.start("repair", "--yes")
	until(t, "the hold", func() bool { return s.heldScopes() == 1 })
	repair.Kill(t)
	mustLack(t, s.run("check", "dcs", "--wait", "1s").Exits(t, 2, "requorum repair"), "requorum restore")

	nodes[0].on.Store(true)
	s.run("repair", "--yes").Exits(t, command.ExitOK)
	if all := fmt.Sprint(s.rows()); s.heldScopes() != 0 || strings.Count(all, scopeSystemID) != 2 ||
		strings.Contains(all, "ignore_slots") {
		t.Errorf("want both scopes as they were: %s", all)
	}
	if now := readOthers(); now != others {
		t.Errorf("the other keys were %s, and are %s", others, now)
	}
}

// A node has started during the question. Its keys must not be overwritten.
func TestRemovedScopeHasKeysAgain(t *testing.T) {
	t.Parallel()
	s, nodes := siteWithScopes(t, 1, 1, 0)
	s.stopNode(nodes[0], "")

	keyboard, terminal := command.OpenTerminal(t)
	repair := command.Start(t, command.Options{Dir: s.dir}, "sh", "-c", "exec "+s.program+" repair <"+terminal)
	repair.WaitStderr(t, `"dcs", to continue`)
	etcdtest.Put(t, s.Client(t), "/service/db0/members/b", `{"state":"running"}`)
	if _, err := keyboard.WriteString("dcs\n"); err != nil {
		t.Fatal(err)
	}
	repair.Wait(t).Exits(t, command.ExitError)
	if all := fmt.Sprint(s.rows()); strings.Count(all, "/service/db0/") != 1 {
		t.Errorf("want only the key of the node: %s", all)
	}
}

// A scope that only the newest backup shows in use loses its node, and then its keys. A backup gives it up.
func TestFoundScopeIsMissed(t *testing.T) {
	t.Parallel()
	s, node, _ := siteWithFoundScope(t)
	s.stopNode(node, "leader", "members/")
	s.run("check", "dcs", "--wait", "1s").Exits(t, 2, "patroni /service/db0 has no leader: no node is registered",
		"backup dcs")

	s.stopNode(node, "")
	said := []string{"patroni /service/db0 was removed", "the removal was a mistake"}
	s.run("check", "dcs", "--wait", "1s").Exits(t, 2, said[0], "requorum repair")
	offers := command.Offers(s.run("repair", "--yes").Exits(t, command.ExitRefused, said...).Stdout)

	s.run(offers[len(offers)-1].Args...).Exits(t, command.ExitOK)
	s.run("repair", "--yes").Exits(t, command.ExitOK, "needs no repair")
}
