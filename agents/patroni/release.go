package patroni

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
)

// registerTime is how long a Patroni that runs may need to find the new etcd. At its start, it tries every 5 s.
const registerTime = 10 * time.Second

// A release ends the hold of one scope. It decides each step anew from a sample, so that another process can continue
// after any of them.
type release struct {
	base baseline
	done agents.Restored
	dir  string
	wait time.Duration // registerTime

	memories   map[string]*memory // by URL; see about
	findings   map[string]finding // by URL
	handedOver map[string]int64   // see hold.Stopped
	examined   bool               // noticePromotion and noticeWriters have run
	// givesUp reports that this call has --accept-unverified. An earlier one may have missed other nodes.
	givesUp bool
	// confirmed are the names or URLs of the nodes that the user has given up in the question of this call.
	confirmed []string
	// identified reports that the flag of this call has accepted a system identifier, so that it gives up no node.
	identified bool

	read     []string // the URLs of the nodes whose settings the plan has, unless it protects the slots
	protects bool     // the primary may have had newer ones, so the release has set ignore_slots

	isInPods       bool // see Scope
	hadPlaceholder bool // see hold
	mayBeNoStandby bool // the flag has ended the hold of a standby cluster

	awaited []contender    // the nodes for which the hold waits, if --accept-unverified would end that
	offer   *message.Offer // see offerGivingUp

	wasHeld  bool
	ended    bool     // a sample has shown no hold, so a later pause is the operator's
	waits    string   // what the hold waits for, or ""
	primary  string   // the node that led when the hold ended, or ""
	last     hold     // as it was then
	furthest position // of all nodes, before one was promoted
	further  string   // the node that had this position, if no node had it at the gate
}

func (a *Scope) newRelease(base baseline, done agents.Restored) *release {
	r := &release{base: base, done: done, dir: a.dir, wait: a.registerTime, furthest: base.Furthest,
		memories: map[string]*memory{}, findings: map[string]finding{}, handedOver: map[string]int64{},
		isInPods: a.isInPods}
	if base.Holds && done.Change != nil && (done.Written[a.dir+"config"] || done.IsReinstated) {
		r.waits = "waits for the first answers of etcd and the nodes" // the run must not end before it has seen the hold
	}
	_, hasPrimary := base.primary()
	r.read = slices.DeleteFunc(slices.Clone(base.Asked), func(url string) bool {
		return base.Unused || hasPrimary && base.node(url).URL == ""
	})
	for _, n := range base.Agents {
		r.about(n.URL).lastSeen = n.Position
		if n.Led != "" && !base.isBehind(n) {
			r.about(n.URL).evidence = proven
		}
	}
	return r
}

// advance does the next step that the sample allows.
func (r *release) advance(ctx context.Context, s *sample) {
	r.awaited, r.offer = nil, nil
	h, held := holdOf(s.scope.value("config"))
	if !held && !r.ended {
		h, held = s.scope.unmarkedHold(!r.base.Holds && r.done.Written[r.dir+"config"] && !r.base.isPaused())
		h.Rewritten = r.base.Holds
	}
	if !held {
		r.ended, r.waits = true, ""
		return
	}
	r.wasHeld = true
	if r.done.Change == nil {
		r.waits = "the scope is held by a restore that has not ended, so Patroni's own failover may not work"
		if s.scope.config.isPaused() && !h.Pauses && s.scope.keys["leader"] == nil {
			r.waits += "; " + r.describePause()
		}
		return
	}
	h = r.examine(ctx, s, h)
	h.HadPlaceholder = h.HadPlaceholder || s.scope.hasPlaceholder()
	r.hadPlaceholder = h.HadPlaceholder
	var changes []agents.Change
	if changes, r.waits = r.next(s, h); len(changes) == 0 {
		changes = s.scope.remember(h)
	}
	changes = r.correctReservation(changes, s.scope, h)
	// A request that Patroni could not follow yet would replace the released node later.
	if changes = append(changes, s.scope.changesTo(map[string][]byte{"failover": nil})...); len(changes) == 0 {
		r.offer = r.offerGivingUp(s)
		return
	}
	// If another program has changed a key first, the next sample shows it.
	if _, err := r.done.Change(ctx, changes...); err != nil && ctx.Err() == nil {
		r.waits = fmt.Sprintf("%s, but etcd did not accept the change: %v", r.waits, err)
	}
}

// lead returns the next changes on the way to a primary with the leader key, and what the scope waits for.
func (r *release) lead(s *sample, h hold, nodes []contender) ([]agents.Change, string) {
	unheard := r.findUnheard(s, h, nodes)
	if len(unheard) > 0 && !r.givesUp {
		return nil, adviseUnheard(unheard, s.scope)
	}
	if s.scope.config.isStandby() && s.isAnswered() {
		return r.endStandby(s, h, nodes)
	}
	if s.scope.keys["leader"] != nil {
		return r.end(s, h, nodes)
	}
	registered := r.contenders(s, h, true)
	if i := slices.IndexFunc(registered, contender.isPrimary); i >= 0 {
		return r.unfence(s, h, registered[i], nodes)
	}
	if s.scope.config.isPaused() && !h.Pauses {
		return nil, r.describePause()
	}
	// A replaced primary was to be copied and to stay off, so it is not waited for.
	isOff := func(n contender) bool { return n.err != nil && h.isReplaced(n.knownName, n.URL) }
	return r.admit(s, h, slices.DeleteFunc(nodes, isOff))
}

// unfence lets a primary that runs take the leader key. The other nodes then follow it, and lose the rows that it
// lacks. So unless the gate has proven it, they must show that they have not replaced it.
func (r *release) unfence(s *sample, h hold, primary contender, nodes []contender) ([]agents.Change, string) {
	if primary.Name == "" {
		return nil, "waits for " + primary.label + " to register"
	}
	if rivals := findRivals(primary, nodes, r.base.Then); len(rivals) > 0 && s.scope.reserved != nil {
		return nil, adviseChoice(primary, rivals, s.scope)
	}
	if s.scope.reserved != nil && primary.evidence != proven {
		hasLed := r.base.Then == promotion{Timeline: primary.Position.Timeline, Leader: primary.Name}
		for _, n := range nodes {
			switch {
			case !n.hasVanished() && (n.tells() || n.lastSeen.isKnown() && n.evidence == noEvidence):
			case h.isReplaced(n.knownName, n.URL):
			case s.at.Sub(r.done.HealthyAt) < r.wait:
				return nil, "waits a moment for the position of " + n.label
			case n.err != nil && (hasLed && !n.hasVanished() || h.Split != ""):
			case n.err == nil && n.evidence >= primaryData: // a start would make it a second primary
				return nil, adviseChoice(primary, []contender{n}, s.scope)
			case !r.givesUp && !r.areGivenUp(nodes, n) || r.mayCome(n):
				if !r.givesUp {
					r.awaited = slices.DeleteFunc(slices.Clone(nodes), func(o contender) bool {
						return o.tells() && !o.hasVanished()
					})
				}
				return nil, r.adviseReplaced(s.scope, primary, n)
			default:
				h.GivenUp = "it may have been replaced by " + n.String()
			}
		}
	}
	if isFenced := s.scope.reserveFor(primary.Name) != nil; isFenced {
		successors := r.findPossibleSuccessors(s, h, nodes, primary.Name)
		if r.awaited = r.withoutGivenUp(successors); len(r.awaited) > 0 {
			return nil, r.adviseReplaced(s.scope, primary, r.awaited[0])
		}
		if len(successors) > 0 && s.at.Sub(r.done.HealthyAt) < r.wait {
			return nil, "waits a moment for the position of " + successors[0].label
		}
	}
	h.addPrimary(primary.URL)
	h.Seen = r.findSeen(nodes, primary)
	return append(s.scope.remember(h), s.scope.reserveFor(primary.Name)...), "waits for " + primary.label +
		", which runs as the primary, to take the leader key"
}

// findSeen returns the nodes that cannot have been a primary of another timeline than that of the released one. Patroni
// rewinds such a primary as soon as it follows, and no later answer shows which rows it had.
func (r *release) findSeen(nodes []contender, released contender) (urls []string) {
	for _, n := range nodes {
		silent := !n.tells() && !n.lastSeen.isKnown() && !r.base.excludes(n.URL)
		follows := n.lastSeen.Timeline >= released.Position.Timeline && !silent &&
			(n.evidence != primaryData || n.URL == released.URL)
		if follows || !silent && n.evidence == noEvidence {
			urls = append(urls, n.URL)
		}
	}
	return urls
}

// hasSeen reports whether the rows of a node were accounted for before another one led.
func (r *release) hasSeen(url string) bool {
	gate := r.base.node(url)
	return slices.Contains(r.last.Seen, url) || r.last.Seen == nil && gate.URL != "" && !r.base.isBehind(gate)
}

// describePause returns what to do about a scope that the operator has paused, and that has no primary.
func (r *release) describePause() string {
	return fmt.Sprintf("it was paused on purpose, and has no primary: run `patronictl resume %s`, and let the restore "+
		"continue, which promotes the last primary", ctlWord(r.dir))
}

// mayCome reports whether a node without a position is still waited for after --accept-unverified. The flag is for lost
// nodes, so it covers none whose Patroni has answered since the flag was given.
func (r *release) mayCome(n contender) bool {
	return !n.tells() && !n.isEmpty() && (r.about(n.URL).answered || r.done.Later == nil && r.base.node(n.URL).URL != "")
}

// end ends the hold when the node with the leader key is a primary.
func (r *release) end(s *sample, h hold, nodes []contender) ([]agents.Change, string) {
	i := slices.IndexFunc(nodes, func(n contender) bool { return n.leads })
	if i < 0 {
		if w, answers := s.names[string(s.scope.value("leader"))]; answers {
			return nil, fmt.Sprintf("waits for %s, which has the leader key, to answer as the primary. Its PostgreSQL "+
				"is in state %q%s", w.name, w.State, r.adviseRestart(w.name, w.State))
		}
		return nil, fmt.Sprintf("waits for %s, which has the leader key, to answer as the primary. If requorum "+
			"cannot ask it, --accept-unverified %s believes its registration", s.scope.value("leader"), s.scope.word())
	}
	leader := nodes[i]
	if leader.err != nil && s.at.Sub(r.done.HealthyAt) <= s.scope.config.ttl()+time.Second {
		return nil, "waits whether " + leader.label + ", which does not answer, renews the leader key"
	} else if leader.err != nil {
		h.GivenUp = leader.label + " has the leader key and does not answer, so it may be lost with its newest rows"
	} else if h.Released != "" && h.Released != leader.Name {
		h.GivenUp = h.Released + " was released, and may have had more rows when Patroni replaced it"
	}
	for _, n := range nodes {
		// After the pause, the primary drops the replication slots of nodes that are not registered.
		if h.Pauses && n.err == nil && s.scope.members[n.Name] == nil && s.at.Sub(r.done.HealthyAt) < r.wait {
			return nil, "waits for " + n.label + " to register"
		}
	}
	if r.mustKeepSlots(h, leader) {
		own := withoutHold(s.scope.value("config"))
		h.Ignores, r.protects = parseConfig(protectSlots(own)).own("ignore_slots"), !protectsSlots(own)
	}
	r.primary, r.last = leader.label, h
	if !r.furthest.isKnown() {
		r.furthest = leader.Position
	}
	return s.scope.endHold(h, leader.Position.LSN), leader.label + " is the primary"
}

// check returns the check that the hold has ended.
func (r *release) check() result {
	c := result{name: "hold ended", ok: r.waits == "", detail: r.waits}
	switch {
	case !c.ok && r.done.Change == nil:
		c.detail = "no, " + r.waits
	case !c.ok:
	case r.last.Split+r.last.GivenUp != "":
		c.detail = fmt.Sprintf("%s leads, although %s", r.primary, cmp.Or(r.last.Split, r.last.GivenUp))
	case r.primary != "":
		c.detail = r.primary + " is the primary"
	default:
		c.detail = "no node was released"
	}
	return c
}
