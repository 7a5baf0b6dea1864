package patroni

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
)

// sample is the state of etcd and of every agent at one moment.
type sample struct {
	at      time.Time
	scope   *scope // as it is in etcd
	answers []answer
	names   map[string]answer // the agents that answered, by member name
	size    int               // see hold.Size
}

// lock is what an agent reports about the leader lock.
type lock struct {
	holds bool
	err   error
}

// takeSample reads the scope from etcd and asks every agent. It returns an error if etcd does not answer; an agent that
// does not answer is part of the sample. Members that registered after etcd opened and are not expected are asked at
// the address that they registered.
func (a *Scope) takeSample(ctx context.Context, done agents.Restored) (*sample, error) {
	first, err := a.readLive(ctx, done)
	if err != nil {
		return nil, err
	}
	h, _ := holdOf(first.value("config"))
	s := &sample{scope: first, names: map[string]answer{}, size: max(a.size, h.Size)}
	a = a.withAgentsOf(baseline{Asked: slices.Sorted(maps.Keys(h.Nodes)), Names: h.Nodes})
	s.answers = a.ask(ctx)
	registered := s.scope.registered()
	nameAgents(ctx, s.answers, registered)
	maps.DeleteFunc(registered, func(name, _ string) bool { _, anew := done.Anew(s.scope.members[name]); return !anew })
	s.answers = append(s.answers, a.askJoined(ctx, removeForeign(s.answers), registered)...)
	a.askLocks(ctx, s)
	// A node can be promoted while the others are asked. Their answers must not seem to be from before that.
	if first.keys["leader"] == nil {
		last, err := a.readLive(ctx, done)
		if err != nil {
			return nil, err
		}
		if last.keys["leader"] != nil {
			s.scope = last
			nameAgents(ctx, s.answers, last.registered())
		}
	}
	s.at, s.answers = time.Now(), removeForeign(a.tellApart(s.answers, s.size))
	for _, w := range s.answers {
		if w.name != "" && w.err == nil {
			s.names[w.name] = w
		}
	}
	return s, nil
}

// readLive reads the scope from the running etcd.
func (a *Scope) readLive(ctx context.Context, done agents.Restored) (*scope, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*askTimeout) // a member may hang before another answers
	defer cancel()
	kvs, err := done.Live.Get(ctx, a.dir)
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", a.dir, err)
	}
	return readScope(a.dir, slices.Values(kvs)), nil
}

// askLocks asks every agent of a sample whether it has the leader lock. /primary reports only this. The leader of a
// standby cluster reports it at another path.
func (a *Scope) askLocks(ctx context.Context, s *sample) {
	path := "/primary"
	if s.scope.config.isStandby() {
		path = "/standby-leader"
	}
	s.answers = askAll(s.answers, func(w answer) answer {
		if w.err == nil {
			w.lock.holds, w.lock.err = a.client.isOK(ctx, w.endpoint, path)
		}
		return w
	})
}

// silent returns the agents that did not answer.
func (s *sample) silent() []answer {
	return slices.DeleteFunc(slices.Clone(s.answers), func(w answer) bool { return w.err == nil })
}

// isAnswered reports whether any agent has answered.
func (s *sample) isAnswered() bool { return len(s.silent()) < len(s.answers) }

// removeAbsent removes the nodes from the sample that neither answer nor are registered, and may be absent. It returns
// them.
func (s *sample) removeAbsent(mayBeAbsent func(answer) bool) []answer {
	isAbsent := func(w answer) bool { return w.err != nil && w.name == "" && mayBeAbsent(w) }
	absent := slices.DeleteFunc(s.silent(), func(w answer) bool { return !isAbsent(w) })
	s.answers = slices.DeleteFunc(s.answers, isAbsent)
	return absent
}

// isSilent reports whether a registered member's agent was asked and did not answer.
func (s *sample) isSilent(name string) bool {
	return name != "" && slices.ContainsFunc(s.silent(), func(w answer) bool { return w.name == name })
}

// tags returns the tags of a member: as its agent reports them, or else as it registered.
func (s *sample) tags(name string) tags {
	if w, ok := s.names[name]; ok {
		return w.Tags
	}
	m, _ := parseMember(s.scope.members[name].GetValue())
	return m.Tags
}

// isArchived reports whether a member gets its WAL from the archive: it has the tag nostream, or the node has it from
// which it streams.
func (s *sample) isArchived(name string) bool {
	for range s.scope.members { // tags could name each other in a circle
		t := s.tags(name)
		if t.nostream() {
			return true
		}
		if name = t.replicatefrom(); name == "" {
			return false
		}
	}
	return false
}
