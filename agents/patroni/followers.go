package patroni

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/requorum/requorum/agents"
)

// This file tells whether a node that is down, while another one leads, can simply be started. The keys of a scope
// look the same after a failover and after a switchover, and show nothing from before a `patronictl remove`. So only
// the node's own last registration counts.

// Recalling returns an agent that looks up the last registration of a silent node in stored records. These come in
// parts, the newest part first, and each part has its oldest record first. It reads only the parts that it needs.
func (a *Scope) Recalling(stored iter.Seq[[]agents.Record]) agents.Agent {
	recalling := *a
	recalling.stored = stored
	return &recalling
}

// A follower is a node, by its URL, as a replica on one timeline.
type follower struct {
	url      string
	timeline int64
}

// noteFollowers records which silent nodes are known to have followed the leader that serves.
func (p *proof) noteFollowers(ctx context.Context, s *sample) {
	if p.done.Revision > 0 || !s.isServed() {
		return
	}
	for _, w := range s.silent() {
		if _, isNoted := p.followed[s.asFollower(w)]; !isNoted {
			p.followed[s.asFollower(w)] = p.hasFollowed(ctx, s, w)
		}
	}
}

// asFollower returns a node as a replica on the leader's timeline.
func (s *sample) asFollower(w answer) follower {
	return follower{url: w.base, timeline: s.names[string(s.scope.value("leader"))].Timeline}
}

// silentAtRisk returns the silent nodes that are not known to have followed the leader.
func (p *proof) silentAtRisk() (labels []string) {
	for _, w := range p.now.silent() {
		if !p.followed[p.now.asFollower(w)] {
			labels = append(labels, w.label())
		}
	}
	return labels
}

// hasFollowed reports whether a silent node is known to have nothing that the leader lacks: no node was ever promoted,
// or it last ran as a replica on the leader's timeline.
func (a *Scope) hasFollowed(ctx context.Context, s *sample, w answer) bool {
	timeline := s.asFollower(w).timeline
	if timeline <= 1 {
		return timeline == 1
	}

	began := endOf(s.scope.history(), timeline-1)
	last, isFound := findLastRun(ctx, w, []Facts{s.scope.facts()})
	if !isFound && a.stored != nil {
		for records := range a.stored {
			if last, isFound = findLastRun(ctx, w, factsOf(a.dir, records)); isFound {
				break
			}
		}
	}
	// A node that has missed a promotion begins a second timeline with the same number.
	isSameTimeline := last.timeline == timeline && (last.began == 0 || began == 0 || last.began == began)
	return isSameTimeline && last.ledUntil < timeline
}

// A lastRun is what a node has registered while its PostgreSQL ran.
type lastRun struct {
	timeline int64  // the last one
	began    uint64 // the LSN at which it has begun, or 0 if that is unknown
	ledUntil int64  // the newest timeline on which the node was a primary, or 0
}

// findLastRun returns the last run of a node in states, which have the oldest first.
func findLastRun(ctx context.Context, w answer, states []Facts) (last lastRun, isFound bool) {
	registered := map[string]string{}
	for _, f := range states {
		for _, m := range f.Members {
			registered[m.Name] = cmp.Or(baseOf(m.REST), registered[m.Name])
		}
	}
	named := []answer{w}
	nameAgents(ctx, named, registered)

	began := map[int64]uint64{}
	for _, f := range states {
		began[f.Timeline] = cmp.Or(parseLSN(f.TimelineBegan), began[f.Timeline])
		for _, m := range f.Members {
			if m.Name != named[0].knownName() || m.Timeline == 0 || !(member{State: m.State}).isRunning() {
				continue
			}
			last.timeline, last.began, isFound = m.Timeline, began[m.Timeline], true
			if slices.Contains([]string{"master", "primary"}, m.Role) {
				last.ledUntil = max(last.ledUntil, m.Timeline)
			}
		}
	}
	return last, isFound
}

// factsOf returns what each record says by itself about the scope in dir.
func factsOf(dir string, records []agents.Record) (states []Facts) {
	for _, r := range records {
		if s := newScope(dir); r.Put != nil {
			s.add(r.Put)
			states = append(states, s.facts())
		} else if observed, found := s.findFacts(r.Observed); found {
			states = append(states, observed)
		}
	}
	return states
}
