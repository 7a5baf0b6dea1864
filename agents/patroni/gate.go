package patroni

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
)

// position is a place in the WAL. A higher timeline is further, with any LSN.
type position struct {
	Timeline int64  `json:"timeline"`
	LSN      uint64 `json:"lsn"`
}

func (p position) isKnown() bool { return p.Timeline > 0 && p.LSN > 0 }

func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.Timeline, q.Timeline), cmp.Compare(p.LSN, q.LSN))
}

func (p position) less(q position) bool { return p.compare(q) < 0 }

func (p position) String() string {
	return fmt.Sprintf("timeline %d, LSN %s", p.Timeline, formatLSN(p.LSN))
}

// promotion is a known promotion.
type promotion struct {
	Timeline int64  `json:"timeline,omitempty"` // the one that it began, 0 for unknown
	Leader   string `json:"leader,omitempty"`   // who was promoted, "" for unknown
}

// nodeState is the state of one node.
type nodeState struct {
	URL      string   `json:"url"`
	Name     string   `json:"name,omitempty"` // if it is known
	Role     string   `json:"role"`
	State    string   `json:"state"`
	Position position `json:"position"`
	SystemID string   `json:"system_identifier,omitempty"`
	Paused   bool     `json:"paused"`
	// Led is what proves that the node was the primary when etcd was lost, or "".
	Led string `json:"led,omitempty"`
	// Seen is when the node last saw etcd, in unix seconds. It is 0 if the node lost etcd long before the others did.
	Seen int64 `json:"seen,omitempty"`
	// Forgot is the result of [status.hasForgotten].
	Forgot bool `json:"forgot,omitempty"`
	// Failsafe reports that failsafe mode is active: all nodes have accepted the primary since etcd was lost.
	Failsafe bool `json:"failsafe,omitempty"`
	// HandedOver reports that the node is not the last primary, although it may look so: it has accepted another one in
	// failsafe mode, or had stopped before etcd was lost.
	HandedOver bool `json:"followed,omitempty"`
	// Witness reports that the node has stayed with its primary; see isWitness.
	Witness bool `json:"witness,omitempty"`
	// NoFailover reports that the node is never promoted.
	NoFailover bool `json:"nofailover,omitempty"`
	// LastCommit is the time of the last commit that a replica has replayed, or zero.
	LastCommit time.Time `json:"last_commit,omitzero"`
}

func (s nodeState) isPrimary() bool { return status{Role: s.Role, State: s.State}.isPrimary() }

func (s nodeState) label() string { return cmp.Or(s.Name, s.URL) }

// joinedNode is an agent that is expected although neither the configuration nor the backup names it.
type joinedNode struct {
	Name string `json:"name"`
	URL  string `json:"url"`
}

// baseline is the Data of the scope's Baseline. Plans of format 1 and 2 lack the fields from Holds on.
type baseline struct {
	Asked []string `json:"asked"` // the REST URLs of all expected agents
	// Agents are the last answers of the nodes. A node that has stopped answering keeps its earlier one.
	Agents []nodeState `json:"agents"`
	// Furthest is the highest position that any of them had. After the restore, nothing may be below it.
	Furthest position `json:"furthest"`
	// Complete means that every expected agent reported its position. Otherwise, another agent may have been further.
	Complete bool         `json:"complete"`
	Joined   []joinedNode `json:"joined,omitempty"` // those of Asked that joined after the backup; only for JSON
	Then     promotion    `json:"then,omitzero"`    // the last promotion that was known before etcd opened

	Holds     bool              `json:"holds,omitempty"`     // the run marks its hold in config
	Names     map[string]string `json:"names,omitempty"`     // of the nodes, by URL
	Unused    bool              `json:"unused,omitempty"`    // no recent backup has a member, and no node answered
	Keyless   bool              `json:"keyless,omitempty"`   // the backup has no settings
	Remembers bool              `json:"remembers,omitempty"` // a node still answered with its settings
	Settings  string            `json:"settings,omitempty"`  // their digest
	TTL       time.Duration     `json:"ttl,omitempty"`
	// HasFailsafe reports that the settings have failsafe mode on.
	HasFailsafe  bool          `json:"failsafe_mode,omitempty"`
	RetryTimeout time.Duration `json:"retry_timeout,omitempty"`
	// Listed reports that a node has named the members of a scope that was not held, so no successor is unknown.
	Listed bool `json:"listed,omitempty"`
	// Earlier is the hold of another run in which the scope was. No node was promoted since that began.
	Earlier *hold `json:"earlier,omitempty"`
	// Unasked are the nodes of which only the name is known.
	Unasked []string `json:"unasked,omitempty"`
	// Former are those of Unasked that only the history of more than a day ago names. They are not waited for.
	Former []string `json:"former,omitempty"`
	// LastLeader is the node that is proven to have had the leader key when etcd stopped, or "".
	LastLeader string `json:"last_leader,omitempty"`
	// Nameless is a timeline since the backup whose primary neither the nodes' history nor a mark names, or 0.
	Nameless int64 `json:"nameless,omitempty"`
	// Overwrites reports that a node has a version of Patroni that a reserved leader key does not stop.
	Overwrites bool `json:"overwrites,omitempty"`
	// Marks are the positions of primaries in stored states, the furthest first.
	Marks []mark `json:"marks,omitempty"`
	// Fork is the WAL of a mark that the nodes' history lacked before etcd opened, or nil.
	Fork *gap `json:"fork,omitempty"`
	// Silence is nil if a node has answered the plan.
	Silence *silence `json:"silence,omitempty"`
	// Slotless is empty if a node has answered the plan.
	Slotless slotCensus `json:"slotless,omitzero"`
	// Reservation is nil in the plans of versions that never wrote an empty leader key.
	Reservation *reservationFacts `json:"reservation,omitempty"`
	// SlotRisk is nil unless the plan expects a placeholder in the leader key.
	SlotRisk *slotRisk `json:"slot_risk,omitempty"`
	// Gone are the machines that the plan gives up. They give up no rows in a later call.
	Gone machines `json:"gone,omitempty"`
	// Retired is the result of [baseline.findRetired]. It only changes the text.
	Retired []string `json:"retired,omitempty"`
	// Hostless reports that every node must report before one is released: no disk can be read, or the scope was found.
	Hostless bool `json:"hostless,omitempty"`
	// Found is the directory of a scope that was not configured when the run was planned, or "".
	Found string `json:"found_scope,omitempty"`

	settings config // that the nodes remember, or else the backup's; only at the first gate
}

// isPaused reports whether the scope was paused when the agents were asked.
func (b baseline) isPaused() bool {
	return len(b.Agents) > 0 && !slices.ContainsFunc(b.Agents, func(a nodeState) bool { return !a.Paused })
}

// isBehind reports whether another node is on a later timeline.
func (b baseline) isBehind(a nodeState) bool {
	return a.Position.Timeline > 0 && a.Position.Timeline < b.Furthest.Timeline
}

// node returns the last answer from a URL, or the zero value.
func (b baseline) node(url string) nodeState {
	if i := slices.IndexFunc(b.Agents, func(a nodeState) bool { return a.URL == url }); i >= 0 {
		return b.Agents[i]
	}
	return nodeState{}
}

// primary returns the node that is proven to be the last primary. ok is false if there is none.
func (b baseline) primary() (last nodeState, ok bool) {
	for _, a := range b.Agents {
		if a.Led != "" && !b.isBehind(a) && (!ok || last.Position.less(a.Position)) {
			last, ok = a, true
		}
	}
	return last, ok
}

// excludes reports whether a missing node cannot have replaced the last primary: it has answered since etcd was lost,
// or has accepted the primary in failsafe mode. No other answer shows that, because nodes that were cut off from etcd
// see the same as after its loss.
func (b baseline) excludes(url string) bool {
	last, known := b.primary()
	return known && (last.Failsafe || b.node(url).Seen > 0)
}

func parseBaseline(b agents.Baseline) (known baseline, err error) {
	if err := json.Unmarshal(b.Data, &known); err != nil && len(b.Data) > 0 {
		return known, fmt.Errorf("read the gate's answers: %w", err)
	}
	return known, nil
}

// answer is the reply of one agent, or the reason why there is none.
type answer struct {
	*endpoint
	status
	name     string // of the member, as the agent reports it or as it has registered; "" if unknown
	expected string // the name that the run knows for this URL, or ""
	err      error
	lock     lock // only in a sample
}

func (w answer) knownName() string { return cmp.Or(w.name, w.expected) }

// label names a node for a person, also one that is not registered.
func (w answer) label() string {
	if w.name == "" && w.expected != "" && w.host != "" {
		return labelUnregistered(w.expected, w.base)
	}
	return cmp.Or(w.knownName(), w.base)
}

// labelUnregistered returns the label of a node that has not confirmed its name. hold.Replaced stores this form.
func labelUnregistered(name, url string) string { return name + " (" + url + ")" }

// ask asks all agents at once for their status.
func (a *Scope) ask(ctx context.Context) []answer {
	return removeDuplicates(ctx, askAll(a.rest, func(e *endpoint) answer { return a.askOne(ctx, e) }))
}

// askOne asks one agent for its status.
func (a *Scope) askOne(ctx context.Context, e *endpoint) answer {
	patience := a.client.patience
	if slices.Contains(a.hurried, e.base) {
		patience = a.client.tryPatience / 2
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	s, err := a.client.status(ctx, e)
	if err == nil && s.Patroni.Scope != "" && !a.hasName(s.Patroni.Scope) {
		s, err = status{}, fmt.Errorf("%s answers for scope %s, not for %s: check rest", e.base, s.Patroni.Scope, a.dir)
	}
	if a.isFound && isRejected(err) {
		err = fmt.Errorf("%w; the scope is not configured, so %s", err, a.adviseEntry(err))
	}
	return answer{endpoint: e, status: s, name: s.Patroni.Name, expected: a.names[e.base], err: err}
}

// hasName reports whether agents of this scope report this name. The agents of a Citus group report the name of the
// whole cluster.
func (a *Scope) hasName(name string) bool {
	return path.Base(a.dir) == name || citusOf(a.dir) != "" && path.Base(citusOf(a.dir)) == name
}

// Gate asks every node once for its role and its position, and waits for none. It asks the configured URLs, or else
// those in the backup, and those of an earlier gate of the run. It finds nodes that joined later if another node names
// them. The baseline of a found scope is empty if the scope is not to be held.
func (a *Scope) Gate(ctx context.Context, where agents.Known) (agents.Baseline, error) {
	if before := where.Before; before != nil && before.Unheld != "" {
		same := *before
		same.Unwatched = false // no setting is taken from its nodes
		return same, nil
	}

	var base agents.Baseline
	var known baseline
	var answers []answer
	var disks []agents.PatroniNode
	s, leader := newScope(a.dir), ""
	if where.Before != nil {
		var err error
		if known, err = parseBaseline(*where.Before); err != nil {
			return base, err
		}
		a = a.withAgentsOf(known, where.Before.Missing...)
		answers = a.ask(ctx)
		if base.Served = where.Before.Served || slices.ContainsFunc(answers, known.sawEtcdSince); base.Served {
			base.Outdated = a.hasOtherSettings(ctx, known, answers)
		}
		base.Unwatched = where.Before.Unwatched && known.lostWitness(answers)
	} else {
		if where.Keys != nil {
			s = readScope(a.dir, where.Keys(a.dir))
		}
		marks := findMarks(s, where) // before the nodes are asked, so that their answers are later
		where.Hostless = where.Hostless || a.isFound
		mayBeUsed := s.recallMembers(where)
		if a.isFound && !s.isInUse() && len(a.rest) == 0 {
			return base, nil
		}
		known, answers, leader = a.findNodes(ctx, s, marks, a.expectsLeadersSince(where))
		known.Gone, known.Hostless = where.Gone, where.Hostless
		if where.Last != nil {
			if k := readScope(a.dir, where.Last(a.dir)).keys["leader"]; k.GetLease() != 0 {
				known.LastLeader = string(k.Value)
			}
		}
		if a.isFound {
			known.Found, base.Unheld = a.dir, a.describeUnheld(answers)
		}
		if !slices.ContainsFunc(answers, func(w answer) bool { return w.err == nil }) {
			if a.isAccepted {
				return agents.Baseline{}, ctx.Err()
			}
			known.Unused = !mayBeUsed && !a.isFound
			disks = a.readSilentDisks(ctx, answers, where.PatroniNodes)
			known.Silence = judgeSilence(answers, disks, s, known.newestStored())
			known.Slotless = findSlotless(answers, disks)
		}
		known.Retired = known.findRetired(s, answers, where.Fenced)
	}
	if err := ctx.Err(); err != nil {
		return base, err
	}
	base.Missing = known.addAnswers(answers, leader, base.Served || base.Unwatched)
	if base.Unreported = known.findUnreported(answers); where.Before != nil {
		base.Unreported = where.Before.Unreported // the question has named these
	}
	for _, w := range answers {
		if machines(where.Gone).nameOf(w) != "" {
			base.Gone = append(base.Gone, w.base)
		}
	}
	if where.Before == nil {
		known.Reservation = a.gatherReservationFacts(known, s, answers)
		known.SlotRisk = a.assessSlots(ctx, known, s, answers, disks, where.PatroniNodes)
	}
	base.Detail, base.Warnings = known.describe(answers), known.warnings(answers)
	base.Short = known.describePrimary(answers)
	if base.Unheld != "" {
		base.Detail, base.Short, base.Warnings = base.Unheld, "it cannot be held", []string{base.Unheld}
	} else if known.Hostless {
		base.Awaited = known.describeNodes(answers)
	}
	var err error
	base.Data, err = json.Marshal(known)
	return base, err
}

// recentLeaders is how long a replaced leader in the history certainly counts as a node of the scope.
const recentLeaders = 24 * time.Hour

// expectsLeadersSince returns from when on the leaders in the history count as nodes of the scope. The history never
// forgets a node, so only a list that a person has written or confirmed shows that an earlier one was removed.
func (a *Scope) expectsLeadersSince(where agents.Known) time.Time {
	if len(a.rest) > 0 || where.Hostless {
		return time.Now().Add(-recentLeaders)
	}
	return time.Time{}
}

// newestStored returns the newest timeline that the stored states show, or 0.
func (b baseline) newestStored() int64 {
	if len(b.Marks) == 0 {
		return b.Then.Timeline
	}
	return max(b.Then.Timeline, b.Marks[0].Position.Timeline)
}

// sawEtcdSince reports whether a node has seen etcd since its last answer.
func (b baseline) sawEtcdSince(w answer) bool {
	seen := b.node(w.base).Seen
	return w.err == nil && seen > 0 && w.DCSLastSeen > seen
}

// lostWitness reports whether the last primary, or without one every node that had answered, has gone silent or was
// restarted, so that it cannot tell whether it has seen etcd since.
func (b baseline) lostWitness(answers []answer) bool {
	last, known := b.primary()
	return len(b.Agents) > 0 && !slices.ContainsFunc(answers, func(w answer) bool {
		return w.err == nil && w.DCSLastSeen > 0 && b.node(w.base).URL != "" && (!known || w.base == last.URL)
	})
}

// hasOtherSettings reports whether a node that answers has other settings than the plan was told.
func (a *Scope) hasOtherSettings(ctx context.Context, known baseline, answers []answer) bool {
	return known.Settings != "" && slices.ContainsFunc(askAll(answers, func(w answer) (config []byte) {
		if w.err == nil && !w.hasForgotten(known.storedTTL()) {
			config = a.client.tryGet(ctx, w.endpoint, "/config")
		}
		return config
	}), func(config []byte) bool { return len(parseConfig(config)) > 0 && digestOf(config) != known.Settings })
}

// findNodes asks the expected nodes, and those that they name. s has the keys of the backup. leader is the node that
// has the leader key as far as the nodes still know, or "".
func (a *Scope) findNodes(ctx context.Context, s *scope, marks []mark, since time.Time) (
	known baseline, answers []answer, leader string,
) {
	if len(a.rest) == 0 {
		a = a.withAgentsOf(baseline{Asked: slices.Sorted(maps.Values(s.registered()))})
	}
	known = baseline{Holds: true, Then: s.lastPromotion(), TTL: s.config.ttl(), Keyless: s.config == nil,
		Names: map[string]string{}, Marks: marks}
	answers, now := a.askWithScopeInfo(ctx, known.storedTTL())
	known.Remembers, known.Settings = now.config != nil, digestOf(now.config)
	if known.settings = s.config; known.Remembers {
		known.settings = parseConfig(now.config)
	}
	known.HasFailsafe = known.settings.isOn(failsafeSetting)
	known.RetryTimeout = known.settings.seconds("retry_timeout", 10)
	known.noticeFork(now.history, answers)
	if h, held := holdOf(now.config); held {
		known.Earlier = &h
	} else {
		known.Listed = len(now.members) > 0
	}
	if now.leads {
		leader = now.then.Leader
	}
	registered := s.registered()
	maps.Copy(registered, now.members)
	nameAgents(ctx, answers, registered)
	for _, w := range a.askJoined(ctx, answers, now.members) {
		answers, known.Joined = append(answers, w), append(known.Joined, joinedNode{Name: w.name, URL: w.base})
	}
	known.Nameless = known.findNameless(now.history, now.then.Timeline, answers)
	if now.then.Timeline >= known.Then.Timeline && now.then.Leader != "" {
		known.Then = now.then
	}
	for _, w := range answers {
		known.Names[w.base] = w.name
		known.Overwrites = known.Overwrites || isVersionBelow(w.Patroni.Version, 3, 0, 3)
	}
	for _, m := range s.facts().Members {
		known.Overwrites = known.Overwrites || isVersionBelow(m.Version, 3, 0, 3)
	}
	namesSince := func(since time.Time) []string {
		return unmatched(answers, s.nodeNames(slices.Concat(replacedLeaders(s.history(), since),
			replacedLeaders(now.history, since), []string{known.Then.Leader})...))
	}
	known.Unasked = namesSince(since)
	recent := namesSince(time.Now().Add(-recentLeaders))
	known.Former = slices.DeleteFunc(slices.Clone(known.Unasked), func(name string) bool {
		return slices.ContainsFunc(recent, func(other string) bool { return slotName(other) == slotName(name) })
	})
	return known, answers, leader
}

// addAnswers adds the answers to the baseline, and returns the URLs of the nodes that did not answer. served reports
// that etcd has served since the earlier answers, so that another node may have become the primary.
func (b *baseline) addAnswers(answers []answer, leader string, served bool) (missing []string) {
	var lost int64
	for _, w := range answers {
		lost = max(lost, w.DCSLastSeen)
	}
	before := *b
	if served {
		b.LastLeader = ""
	}
	b.Asked, b.Agents, b.Complete = nil, nil, len(answers) > 0
	for _, w := range answers {
		b.Asked = append(b.Asked, w.base)
		one := before.node(w.base)
		if served && (!w.endsOwnWAL() || w.Timeline > one.Position.Timeline) {
			one.Led, one.Seen = "", 0
		}
		if w.err != nil {
			missing = append(missing, w.base)
		} else {
			earlier := one
			one = w.nodeState(cmp.Or(w.knownName(), earlier.Name))
			one.Forgot = w.hasForgotten(b.storedTTL())
			if w.holdsLease(b.TTL) {
				b.LastLeader = one.Name
			}
			// If a node lost etcd a ttl before the others did, they may have replaced it.
			if w.DCSLastSeen+int64(b.TTL.Seconds()) >= lost {
				one.Seen, one.Led = w.DCSLastSeen, cmp.Or(w.whyPrimary(w.DCSLastSeen), earlier.Led)
			}
			one.Witness = w.isWitness(one.Name, answers) || earlier.Witness && !served
			// A primary ends failsafe mode before it demotes itself.
			if one.HandedOver = w.Failsafe && !w.wasPrimary() || earlier.HandedOver && !served; one.HandedOver {
				one.Led = ""
			} else if one.Led == "" && leader != "" && one.Name == leader {
				one.Led = "it has the leader key"
			}
			if !one.Position.isKnown() {
				one.Position = earlier.Position
			}
		}
		b.Complete = b.Complete && w.err == nil && w.lsn() > 0 && w.Timeline > 0
		if one.URL != "" {
			b.Agents = append(b.Agents, one)
		}
		if b.Furthest.less(one.Position) {
			b.Furthest = one.Position
		}
	}
	return missing
}

// nodeState returns the state of an agent with the given name.
func (w answer) nodeState(name string) nodeState {
	return nodeState{
		URL: w.base, Name: name, Role: w.Role, State: w.State, Position: position{Timeline: w.Timeline, LSN: w.lsn()},
		SystemID: w.SystemID, Paused: w.Pause, Failsafe: w.Failsafe, NoFailover: w.Tags.nofailover(),
		LastCommit: parseTime(w.Xlog.LastCommit).UTC(),
	}
}

// describe returns what the agents answered, for a person.
func (b *baseline) describe(answers []answer) string {
	return strings.Join(append([]string{b.describePrimary(answers)}, b.describeNodes(answers)...), "; ")
}

// describePrimary returns which node will be the primary.
func (b *baseline) describePrimary(answers []answer) string {
	last, isKnown := b.primary()
	switch {
	case isKnown:
		if nodes := b.findUnreported(answers); len(nodes) > 0 {
			return fmt.Sprintf("%s was the primary, but may have been replaced. It leads again once you have started "+
				"or given up %s", last.label(), strings.Join(nodes, " and "))
		}
		return last.label() + " was the primary, and will be again"
	case b.Unused:
		return "the backup has no member of it, and no node answers"
	case b.areAllRetired():
		return "only one node has a database, and it is promoted"
	case b.lacksOnlyGoneNodes(answers):
		return "the last primary may be gone, so the most advanced remaining node is promoted"
	}
	return "the last primary is not known yet, and no node is promoted until it is"
}

// describeNodes returns a phrase about each node of the scope.
func (b *baseline) describeNodes(answers []answer) (said []string) {
	for _, w := range answers {
		switch one := w.nodeState(b.node(w.base).Name); {
		case w.err != nil:
			said = append(said, fmt.Sprintf("%s did not answer (%v)", cmp.Or(w.knownName(), w.base), w.err))
		case !one.Position.isKnown():
			said = append(said, fmt.Sprintf("%s: %s, %s, position unknown", one.label(), one.Role, one.State))
		case b.isBehind(one) && (w.isPrimary() || w.endsOwnWAL()):
			said = append(said, fmt.Sprintf("%s was REPLACED as the primary, at %s", one.label(), one.Position))
		default:
			said = append(said, fmt.Sprintf("%s: %s, %s, %s", one.label(), one.Role, one.State, one.Position))
		}
	}
	for _, name := range b.Unasked {
		said = append(said, name+" is a node of the scope that was not asked")
	}
	return said
}
