package patroni

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
)

// sample is the state of etcd and of every agent at one moment.
type sample struct {
	at      time.Time
	scope   *scope // as it is in etcd
	answers []answer
	names   map[string]answer // the agents that answered, by member name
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
	etcd, cancel := context.WithTimeout(ctx, 3*askTimeout) // a member may hang before another answers
	defer cancel()
	kvs, err := done.Live.Get(etcd, a.dir)
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", a.dir, err)
	}
	s := &sample{scope: readScope(a.dir, slices.Values(kvs)), names: map[string]answer{}}
	standby := s.scope.config.isStandby()
	s.answers = a.askWithLocks(ctx, standby)
	registered := s.scope.registered()
	names := nameAgents(ctx, s.answers, registered)
	joined := *a
	joined.rest = nil
	for _, name := range unmatched(s.answers, names, registered) {
		if _, anew := done.Anew(s.scope.members[name]); !anew {
			continue
		}
		if e, err := parseEndpoint(registered[name]); err == nil {
			joined.rest = append(joined.rest, e)
			names[e.base] = name
		}
	}
	s.answers = append(s.answers, joined.askWithLocks(ctx, standby)...)
	s.at = time.Now()
	for _, w := range s.answers {
		if name := names[w.base]; name != "" && w.err == nil {
			s.names[name] = w
		}
	}
	return s, nil
}

// askWithLocks asks every agent for its status, and whether it has the leader lock. /primary reports only this. The
// leader of a standby cluster reports it at another path.
func (a *Scope) askWithLocks(ctx context.Context, standby bool) []answer {
	path := "/primary"
	if standby {
		path = "/standby-leader"
	}
	answers := a.ask(ctx)
	var wait sync.WaitGroup
	for i := range answers {
		if w := &answers[i]; w.err == nil {
			wait.Go(func() { w.lock.holds, w.lock.err = a.client.isOK(ctx, w.endpoint, path) })
		}
	}
	wait.Wait()
	return answers
}

// removeAbsent removes the nodes from the sample that neither answer nor are registered, and returns them.
func (s *sample) removeAbsent() (absent []answer) {
	s.answers = slices.DeleteFunc(s.answers, func(w answer) bool {
		if w.err == nil || s.label(w) != w.base {
			return false
		}
		absent = append(absent, w)
		return true
	})
	return absent
}

// isSilent reports whether a registered member's agent was asked and did not answer.
func (s *sample) isSilent(name string) bool {
	base := s.scope.registered()[name]
	return slices.ContainsFunc(s.answers, func(w answer) bool { return w.err != nil && w.base == base })
}

// tags returns the tags of a member: as its agent reports them, or else as it registered.
func (s *sample) tags(name string) tags {
	if w, ok := s.names[name]; ok {
		return w.Tags
	}
	if k := s.scope.members[name]; k != nil {
		m, _ := parseMember(k.Value)
		return m.Tags
	}
	return nil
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

// label names an agent for a person, also one that is registered and does not answer.
func (s *sample) label(w answer) string {
	if name := s.byURL()[w.base]; name != "" {
		return name
	}
	for name, base := range s.scope.registered() {
		if base == w.base {
			return name
		}
	}
	return w.base
}

// byURL returns the names of the agents that answered, by URL.
func (s *sample) byURL() map[string]string {
	names := map[string]string{}
	for name, w := range s.names {
		names[w.base] = name
	}
	return names
}
