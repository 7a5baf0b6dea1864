package stories

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// A naming has the states that a command line may mean. The manual sometimes allows several.
type naming struct {
	how      string // the flags that name the state; "" if the ledger cannot decide what is right
	states   []state
	keysOnly bool // the users are those of the source, because etcd has no history of them
}

func (n naming) allows(got state) bool {
	return n.how == "" || slices.ContainsFunc(n.states, func(want state) bool {
		return want.String() == got.String() || n.keysOnly && want.keys().String() == got.keys().String()
	})
}

func statesOfEntries(entries []entry) (states []state) {
	for _, e := range entries {
		states = append(states, e.state)
	}
	return states
}

func statesOf(copies []replica) (states []state) {
	for _, c := range copies {
		states = append(states, c.state)
	}
	return states
}

// named returns what the flags of restore or restore-keys name in a view.
func (s *site) named(c *call, v view) naming {
	at, from := c.value("--at"), c.value("--from")
	kind, source, _ := strings.Cut(from, ":")
	if revision, err := strconv.ParseInt(at, 10, 64); err == nil {
		return s.namedByRevision(c, v, revision)
	}
	switch {
	case strings.HasPrefix(at, "b") && strings.Contains(at, "@"):
		return s.namedInBackup(v, at)
	case strings.HasPrefix(at, "b"):
		return naming{how: "--at ID", states: statesOf(filter(v.backups, func(b replica) bool { return b.id == at }))}
	case at != "" && at != "latest":
		return s.namedByMoment(c, v, at)
	case c.has("--before"):
		return s.namedByKey(c, v)
	case kind == "survivor":
		disk := filter(v.disks, func(d replica) bool { return d.member == source })
		if len(disk) == 0 {
			return naming{} // its raft log may be enough
		}
		return naming{how: "--from survivor", states: statesOf(disk)}
	case kind == "file":
		if db := s.readFile(source); db != nil {
			return naming{how: "--from file", states: []state{db.state}}
		}
		return naming{how: "--from file"}
	}
	// The program chooses: nothing older than the newest source that no flag gave up.
	how, sources := "the newest backup", taken(v.backups)
	if len(v.captured) > 0 && (c.name() == "restore" || at == "latest") {
		how, sources = "the newest stored state", v.stored()
	}
	if c.name() == "restore" && at == "" && from == "" && !c.has("--replace-healthy") {
		how, sources = "the freshest source", c.sources(v)
	}
	h := v.history
	if h.origin > restored || h.newest(sources) < 0 || !s.isClear(v) {
		return naming{}
	}
	newest := h.newest(sources)
	n := naming{how: how, states: statesOfEntries(h.entries[newest:])}
	// If only captured changes have that much, the users are those of their newest backup.
	best := filter(sources, func(r replica) bool { return h.index(r) == newest })
	if !slices.ContainsFunc(best, func(r replica) bool { return r.base == "" }) {
		n.states = append(n.states, best[len(best)-1].state)
	}
	return n
}

// stored returns the backups that are not imports, alone and with their captured changes.
func (v view) stored() []replica { return append(taken(v.backups), v.captured...) }

// taken returns the backups that are not imports.
func taken(backups []replica) []replica {
	return filter(backups, func(b replica) bool { return !b.imported })
}

// sources returns the disks and stored states that a restore must consider.
func (c *call) sources(v view) []replica {
	return append(v.stored(), filter(v.disks, c.includes)...)
}

func (c *call) includes(disk replica) bool { return disk.member != c.value("--without") }

// isClear reports whether requorum can know which history is the current one, and which members are right.
func (s *site) isClear(v view) bool {
	newest := v.history.newest(v.disks)
	right := filter(v.disks, func(d replica) bool { // a member that restarted empty has no vote
		return !d.diverged && d.revision > 1 && v.history.index(d) == newest
	})
	if len(right) < 2 && anyDiverged(v.disks) {
		return false
	}
	return !s.mixed && (len(s.sites) == 1 || newest >= 0)
}

// namedByRevision returns the state at a revision. If no backup has it, restore may take a backup before it.
func (s *site) namedByRevision(c *call, v view, revision int64) naming {
	n := naming{how: "--at REVISION", keysOnly: true}
	if c.value("--at") == unixTime {
		if slices.ContainsFunc(v.replicas, func(r replica) bool { return r.revision > revision }) {
			return naming{} // it may be a revision after the last backup of an old history
		}
		return naming{how: "--at a revision that never existed"}
	}
	exact := true
	for _, h := range s.histories {
		if st := h.at(revision); st != nil {
			n.states = append(n.states, st)
			exact = exact && slices.ContainsFunc(v.stored(), func(b replica) bool {
				return h.index(b) >= 0 && b.compacted <= revision && revision <= b.revision
			})
		}
	}
	switch from := c.value("--from"); {
	case !s.isClear(v) || anyDiverged(v.replicas):
		return naming{}
	case from != "" && from != "store":
		n.how = "--from with --at REVISION"
	case c.name() == "restore-keys" && len(n.states) == 1 && v.history.at(revision) != nil &&
		!slices.ContainsFunc(v.disks, func(d replica) bool { return d.compacted > revision }):
		// The running cluster has this revision.
	case !exact || len(n.states) != 1:
		earlier := filter(slices.Concat(v.backups, v.captured), func(b replica) bool { return b.revision <= revision })
		n.states = append(n.states, statesOf(earlier)...)
	}
	return n
}

// namedInBackup returns the state that ID@REVISION names. Only refusals print this form.
func (s *site) namedInBackup(v view, at string) naming {
	id, number, _ := strings.Cut(at, "@")
	number, _, _ = strings.Cut(number, ".") // the branch of one of two writers
	revision, _ := strconv.ParseInt(number, 10, 64)
	n := naming{how: "--at ID@REVISION", keysOnly: true}
	if revision == 1 { // every history begins empty
		n.states = append(n.states, state{})
	}
	for _, b := range filter(v.backups, func(b replica) bool { return b.id == id }) {
		if b.revision == revision {
			n.states = append(n.states, b.state)
		} else if !s.knows(b.state) {
			return naming{} // the ledger has no past of this backup
		}
		for _, h := range s.histories {
			if st := h.at(revision); st != nil && h.index(b) >= 0 {
				n.states = append(n.states, st)
			}
			// serve can have captured the end of a lease after the ledger's last read.
			if revision > h.last().revision && slices.ContainsFunc(v.captured, func(r replica) bool {
				return r.base == id && r.revision >= revision && h.index(r) == len(h.entries)-1
			}) {
				n.states = append(n.states, h.last().state)
			}
		}
	}
	return n
}

// namedByMoment returns the states up to a moment, because only backups show when a cluster had which revision.
func (s *site) namedByMoment(c *call, v view, at string) naming {
	n := naming{how: "--at MOMENT", keysOnly: true}
	moment, err := time.Parse(time.RFC3339, at)
	if err != nil {
		ago, _ := time.ParseDuration(strings.TrimSuffix(at, " ago"))
		moment, n.how = c.ended.Add(-ago), "--at a time ago"
		if c.repeats != nil {
			moment, n.how = c.repeats.ended.Add(-ago), "--at a time ago, repeated"
		}
	} else if moment.After(time.Now()) {
		return naming{how: "--at a future moment"}
	}
	// A state can have begun as soon as the state before it was read.
	all := s.entries()
	for i, e := range all {
		if i == 0 || all[i-1].time.Before(moment) {
			n.states = append(n.states, e.state)
		}
	}
	// A backup of the same second counts if there is no earlier one.
	for _, b := range v.backups {
		earlier := func(o replica) bool { return o.cluster == b.cluster && o.time.Before(b.time) }
		if !b.time.After(moment) && !slices.ContainsFunc(taken(v.backups), earlier) {
			n.states = append(n.states, b.state)
		}
	}
	if s.mixed || slices.ContainsFunc(v.replicas, func(r replica) bool { return r.base == "" && !s.knows(r.state) }) {
		return naming{}
	}
	return n
}

// namedByKey returns the state before the last change of a key, if a readable source shows that change.
func (s *site) namedByKey(c *call, v view) naming {
	key, h := c.value("--before"), v.history
	change := len(h.entries) - 1
	for change > 0 && h.entries[change].state[key] == h.entries[change-1].state[key] {
		change--
	}
	sources := filter(c.sources(v), func(r replica) bool { return h.index(r) >= change })
	if change == 0 || len(sources) == 0 || !s.isClear(v) {
		return naming{}
	}
	before := h.entries[change-1]
	switch {
	case slices.ContainsFunc(sources, func(r replica) bool { return r.compacted <= before.revision }):
		return naming{how: "--before KEY", states: []state{before.state}, keysOnly: true}
	case h.origin == restored || h.origin == returned:
		return naming{} // the key may have a past in an earlier history
	}
	return naming{how: "--before KEY after a compaction", states: statesOfEntries(h.entries[:change]), keysOnly: true}
}
