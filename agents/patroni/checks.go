package patroni

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// result is one check of one sample.
type result struct {
	level   level // the level that needs it
	name    string
	ok      bool
	detail  string
	follows bool // it fails for a reason that another check names
}

const oneLeader = "one leader" // the check that loss is judged by

// findings are what is wrong in one check. Without findings, the check is true.
type findings struct {
	wrong   []string
	follows bool // something else is wrong, whose cause another check names
}

func (f *findings) add(format string, args ...any) {
	f.wrong = append(f.wrong, fmt.Sprintf(format, args...))
}

func (f *findings) result(l level, name, fine string) result {
	switch {
	case len(f.wrong) > 0:
		return result{level: l, name: name, detail: strings.Join(f.wrong, "; ")}
	case f.follows:
		return result{level: l, name: name, follows: true}
	}
	return result{level: l, name: name, ok: true, detail: fine}
}

// check returns the checks that need only one sample.
func (p *proof) check(s *sample) []result {
	return []result{
		p.checkLeader(s), p.checkMembers(s), p.checkAgents(s), p.checkIdentity(s),
		p.checkPrimary(s), p.checkStreaming(s), p.checkTimelines(s), p.checkFailover(s),
	}
}

func (p *proof) checkLeader(s *sample) result {
	var wrong findings
	leader := s.scope.keys["leader"]
	name := string(s.scope.value("leader"))
	if leader != nil && p.base.Holds { // a node takes a reserved key over, so the key is older than its registration
		leader = &mvccpb.KeyValue{CreateRevision: leader.ModRevision, Lease: leader.Lease}
	}
	switch why, ok := p.done.Anew(leader); {
	case !ok && leader == nil && p.release.waits != "":
		wrong.follows = true
	case !ok && leader == nil && s.scope.config.isPaused():
		wrong.add("no leader yet, and the scope is paused until `patronictl resume`")
	case !ok && leader == nil:
		wrong.add("no leader yet")
	case !ok:
		wrong.add("leader %s: %s", name, why)
	case s.scope.members[name] == nil:
		wrong.add("%s leads, but is not registered as a member", name)
	case s.scope.members[name].Lease != leader.Lease:
		wrong.add("the leader key of %s is under lease %016x, its member key under %016x", name, leader.Lease,
			s.scope.members[name].Lease)
	}
	return wrong.result(reconnected, "leader registered anew", name)
}

func (p *proof) checkMembers(s *sample) result {
	var wrong findings
	var back []string
	for _, name := range slices.Sorted(maps.Keys(s.scope.members)) {
		k := s.scope.members[name]
		m, _ := parseMember(k.Value)
		if why, ok := p.done.Anew(k); !ok {
			wrong.add("%s: %s", name, why)
		} else if !m.isRunning() {
			wrong.add("%s registered, but says %q", name, m.State)
		} else {
			back = append(back, name)
		}
	}
	n, expected := len(s.scope.members), len(s.answers)
	if wrong.follows = n < expected; n+len(s.silent()) < expected {
		var absent []string
		for _, w := range s.answers {
			if s.scope.members[w.name] == nil {
				absent = append(absent, w.label())
			}
		}
		wrong.add("%d of %d expected members are registered; absent: %s", n, expected, strings.Join(absent, ", "))
	}
	return wrong.result(reconnected, "members registered anew", strings.Join(back, ", "))
}

func (p *proof) checkAgents(s *sample) result {
	var wrong findings
	for _, w := range s.answers {
		who := w.label()
		if w.err != nil {
			wrong.add("%s does not answer: %v", who, w.err)
			continue
		}
		if seen := time.Unix(w.DCSLastSeen, 0); seen.Before(p.done.HealthyAt.Truncate(time.Second)) {
			wrong.add("%s last saw etcd at %s, before it opened", who, seen.UTC().Format(time.RFC3339))
		}
		if w.Unlocked && s.scope.keys["leader"] == nil {
			wrong.follows = true
		} else if w.Unlocked {
			wrong.add("%s sees no leader", who)
		}
		// A replica reports the mode for a ttl after the primary's last call. The primary ends it when it reaches etcd.
		if w.Failsafe && w.Role != "replica" {
			wrong.add("%s runs in failsafe mode", who)
		}
		if paused := s.scope.config.isPaused(); w.Pause != paused {
			wrong.add("%s says paused %s, config says %s", who, onOff(w.Pause), onOff(paused))
		}
	}
	return wrong.result(reconnected, "agents see etcd", fmt.Sprintf("all %d", len(s.answers)))
}

func (p *proof) checkIdentity(s *sample) result {
	var wrong findings
	id := s.scope.systemID()
	if id == "" {
		wrong.add("initialize has no system identifier")
	}
	for _, w := range s.answers {
		if w.SystemID != "" && id != "" && w.SystemID != id {
			wrong.add("%s runs %s, not %s", w.label(), w.SystemID, id)
		}
	}
	return wrong.result(reconnected, "system identifier", id)
}

func (p *proof) checkPrimary(s *sample) result {
	var wrong findings
	leader := string(s.scope.value("leader"))
	standby := s.scope.config.isStandby()
	var holders []string
	for _, w := range s.answers {
		if w.err != nil {
			continue // checkAgents names it
		}
		who := w.label()
		runs := w.isPrimary() && !standby || w.Role == "standby_leader" && w.State == "running" && standby
		switch l := w.lock; {
		case l.err != nil:
			wrong.add("%s does not say whether it holds the lock: %v", who, l.err)
		case l.holds && !runs:
			wrong.add("%s holds the lock, but is %s, %s", who, w.Role, w.State)
		case !l.holds && runs:
			wrong.add("%s runs as %s without the lock", who, w.Role)
		case l.holds:
			holders = append(holders, who)
		}
	}
	switch {
	case len(holders) == 0 && (leader == "" || s.isSilent(leader)):
		wrong.follows = true
	case len(holders) == 0:
		wrong.add("no node leads")
	case len(holders) > 1:
		wrong.add("%s all lead", strings.Join(holders, " and "))
	case holders[0] != leader:
		wrong.add("%s leads, but the leader key says %q", holders[0], leader)
	}
	return wrong.result(converged, oneLeader, leader)
}

// checkStreaming checks that every other member is in the replication list of the leader, or of another member from
// which it cascades. A member with the tag nostream gets its WAL from the archive.
func (p *proof) checkStreaming(s *sample) result {
	var wrong findings
	leader := string(s.scope.value("leader"))
	states := map[string]string{}
	for _, w := range s.answers {
		for _, r := range w.Replication {
			if states[r.ApplicationName] != "streaming" {
				states[r.ApplicationName] = r.State
			}
		}
	}
	var streaming, archived []string
	for _, name := range slices.Sorted(maps.Keys(s.scope.members)) {
		if name == leader {
			continue
		}
		w, told := s.names[name]
		switch {
		case leader == "", s.isSilent(name):
			wrong.follows = true
		case !told:
			wrong.add("no answer can be matched to %s: give its api_url in rest", name)
		case s.tags(name).nostream():
			archived = append(archived, name+" (from the archive)")
		case states[name] == "" && s.isSilent(leader):
			wrong.follows = true
		case states[name] == "":
			wrong.add("nobody streams to %s (if that lasts, copy its data directory before any reinit: it may have rows "+
				"that the primary lacks, or only a recovery_min_apply_delay)", name)
		case states[name] != "streaming":
			wrong.add("%s is in state %s", name, states[name])
		case w.Patroni.Version != "" && !isVersionBelow(w.Patroni.Version, 4) && w.ReplicationState != "streaming":
			wrong.add("%s says of itself %q, not streaming", name, w.ReplicationState)
		default:
			streaming = append(streaming, name)
		}
	}
	if w := s.names[leader]; w.isPrimary() && s.scope.config.blockingSetting(w.status) != "" {
		wrong.add("synchronous COMMITS HANG on %s until enough standbys stream: start one, or change %s with "+
			"`patronictl edit-config`", leader, s.scope.config.blockingSetting(w.status))
	}
	return wrong.result(converged, "replicas stream", strings.Join(append(streaming, archived...), ", "))
}

func (p *proof) checkTimelines(s *sample) result {
	var wrong findings
	leader, ok := s.names[string(s.scope.value("leader"))]
	if name := string(s.scope.value("leader")); !ok {
		return result{level: converged, name: "one timeline", detail: "the leader cannot be asked",
			follows: name == "" || s.isSilent(name)}
	}
	for _, w := range s.answers {
		switch {
		case w.err != nil, w.Timeline == leader.Timeline:
		case s.isArchived(w.label()): // it learns of a new timeline with the next WAL file
		case w.Timeline == 0:
			wrong.add("%s reports no timeline", w.label())
		default:
			wrong.add("%s is on timeline %d, the leader on %d", w.label(), w.Timeline, leader.Timeline)
		}
	}
	return wrong.result(converged, "one timeline", fmt.Sprint(leader.Timeline))
}

func (p *proof) checkFailover(s *sample) result {
	var wrong findings
	if k := s.scope.keys["failover"]; k != nil {
		if request := parseConfig(k.Value); request == nil || len(request) > 0 {
			wrong.add("a request is pending: %s", k.Value)
		}
	}
	return wrong.result(converged, "no failover request", "none is pending")
}

// hasSameNodes reports whether two samples have the same leader and agents.
func hasSameNodes(then, now *sample) bool {
	return string(then.scope.value("leader")) == string(now.scope.value("leader")) &&
		maps.EqualFunc(then.names, now.names, func(answer, answer) bool { return true })
}

// checkProgress compares two samples with the same nodes: for each level, something must progress between them.
func (p *proof) checkProgress(then, now *sample, l level) result {
	var wrong findings
	if l == reconnected {
		seen := map[string]int64{}
		for _, w := range then.answers {
			seen[w.base] = w.DCSLastSeen
		}
		for _, w := range now.answers {
			if w.DCSLastSeen <= seen[w.base] {
				wrong.add("%s has not seen etcd again since %s", w.label(),
					time.Unix(w.DCSLastSeen, 0).UTC().Format(time.RFC3339))
			}
		}
		return wrong.result(l, "agents keep seeing etcd", fmt.Sprintf("all %d", len(now.answers)))
	}
	leader := string(now.scope.value("leader"))
	replicas := 0
	var idle []string
	for name, w := range now.names {
		if name == leader || now.isArchived(name) {
			continue
		}
		replicas++
		switch {
		case w.lsn() > then.names[name].lsn():
		case now.names[leader].lsn() == then.names[leader].lsn():
			idle = append(idle, name)
		default:
			wrong.add("%s stands at LSN %s while the leader writes", name, formatLSN(w.lsn()))
		}
	}
	if slices.Sort(idle); len(idle) > 0 {
		wrong.add("no new WAL on %s: the leader has written nothing meanwhile", strings.Join(idle, ", "))
	}
	slices.Sort(wrong.wrong)
	return wrong.result(l, "WAL moves on every replica", fmt.Sprintf("all %d", replicas))
}
