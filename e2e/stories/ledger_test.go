package stories

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A state has the keys without a lease, and the users as "user NAME". Each write has a value of its own, which begins
// with the name of its site.
type state map[string]string

func (s state) String() string { return strings.TrimPrefix(fmt.Sprint(map[string]string(s)), "map") }

// keys returns the state without its users, of which etcd has no history.
func (s state) keys() state {
	keys := maps.Clone(s)
	maps.DeleteFunc(keys, func(key, _ string) bool { return strings.HasPrefix(key, "user ") })
	return keys
}

// An entry is a state that a cluster has acknowledged.
type entry struct {
	state
	revision int64
	time     time.Time // when the state was first read
}

// An origin is how a history began.
type origin int

const (
	founded  origin = iota // the first history of a site
	restored               // by requorum
	emptied                // a service manager started etcd on lost disks
	rebuilt                // by hand, with a new cluster id
	returned               // old data dirs serve again
)

// A history is all that a cluster has acknowledged without a change of its id, and without going back.
type history struct {
	origin  origin
	cluster uint64
	entries []entry
}

func (h *history) last() entry { return h.entries[len(h.entries)-1] }

// index returns the index of the entry that a copy has, or -1 if the copy is of another history.
func (h *history) index(c replica) int {
	for i, e := range slices.Backward(h.entries) {
		if c.cluster == h.cluster && e.revision <= c.revision && maps.Equal(e.state, c.state) {
			return i
		}
	}
	// Captured changes have the users of their backup, so the cluster may never have had this state as a whole.
	for i, e := range slices.Backward(h.entries) {
		if c.base != "" && c.cluster == h.cluster && e.revision <= c.revision && maps.Equal(e.keys(), c.state.keys()) &&
			(i == 0 || !maps.Equal(h.entries[i-1].keys(), e.keys())) {
			return i
		}
	}
	return -1
}

// newest returns the highest index of the copies, or -1.
func (h *history) newest(copies []replica) int {
	newest := -1
	for _, c := range copies {
		newest = max(newest, h.index(c))
	}
	return newest
}

// hasSince reports whether the entry with an index, or a later one, has a state.
func (h *history) hasSince(index int, st state) bool {
	return slices.ContainsFunc(h.entries[index:], func(e entry) bool { return maps.Equal(e.state, st) })
}

// at returns the state at a revision, or nil if the history does not include the revision.
func (h *history) at(revision int64) state {
	for _, e := range slices.Backward(h.entries) {
		if e.revision <= revision && revision <= h.last().revision {
			return e.state
		}
	}
	return nil
}

// A ledger has the acknowledged writes of all histories, as steps from one state to the next.
type ledger struct {
	next   map[string][]string
	writes int
}

// knows reports whether a cluster has acknowledged the state.
func (l *ledger) knows(s state) bool {
	_, ok := l.next[s.String()]
	return ok
}

// preserves reports whether one of the copies has the state, or a state that later writes have made of it.
func (l *ledger) preserves(copies []replica, s state) bool {
	later := []string{s.String()}
	for i := 0; i < len(later); i++ {
		later = append(later, filter(l.next[later[i]], func(n string) bool { return !slices.Contains(later, n) })...)
	}
	return slices.ContainsFunc(copies, func(c replica) bool { return slices.Contains(later, c.state.String()) })
}

// record adds what the cluster of a site serves to the ledger.
func (s *site) record(cluster uint64, e entry) {
	if !s.knows(e.state) {
		s.next[e.state.String()] = nil
	}
	if len(s.histories) > 0 && s.current().cluster == cluster && s.current().last().revision <= e.revision {
		h := s.current()
		if last := h.last(); last.revision < e.revision || !maps.Equal(last.state, e.state) {
			s.next[last.state.String()] = append(s.next[last.state.String()], e.state.String())
			h.entries = append(h.entries, e)
		}
		return
	}
	h := &history{origin: returned, cluster: cluster, entries: []entry{e}}
	switch {
	case len(s.histories) == 0:
		h.origin = founded
	case e.revision == 1:
		h.origin = emptied
	case !slices.ContainsFunc(s.histories, func(old *history) bool { return old.cluster == cluster }):
		h.origin = restored
	}
	s.histories = append(s.histories, h)
}

// current returns the history that the site has served last.
func (s *site) current() *history { return s.histories[len(s.histories)-1] }

// entries returns the entries of all histories of the site, the oldest first.
func (s *site) entries() (all []entry) {
	for _, h := range s.histories {
		all = append(all, h.entries...)
	}
	return all
}

// isForeign reports whether a state has values that were written at another site.
func (s *site) isForeign(st state) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(st.keys())), func(value string) bool {
		return !strings.HasPrefix(value, s.name)
	})
}
