package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
)

// Verify ends the hold of the scope. It then takes samples until the checks of a verdict are true in two of them that
// are at least loop_wait apart, and in every sample between:
//
//   - RECONNECTED: the leader is registered anew under its member's lease. As many members as configured are registered
//     anew and running. Every agent sees etcd since it opened, and is paused only if config says so. No primary is in
//     failsafe mode. The system identifier is the restored one.
//   - CONVERGED: exactly one agent has the lock and runs a primary: the one in the leader key. Every other agent
//     streams, or gets its WAL from the archive if its tags say so. Timelines are equal, the WAL advances on every
//     replica, and no failover is requested.
//   - NO LOSS DETECTED: also, nothing is below the baseline of the gate. The verdict stays CONVERGED if the last
//     primary was given up or is unknown, or if nothing was restored.
//
// The verdict is DATA LOSS SUSPECTED, with both positions, if a scope has a leader below the baseline, converged or
// not. The baseline includes what primaries had registered in the stored states that the gate was given; these also
// count if nothing was restored. When ctx reaches its deadline, the present verdict is final. OK needs CONVERGED or
// more. RECONNECTED is enough if only WAL is missing: an idle leader writes none, and its replicas stream and have the
// same position. If that position excludes a loss, the verdict is NO LOSS DETECTED. The verdict on an idle scope is
// final after idlePatience, and without a restore after half of that.
//
// Members that registered later are asked too. If no agent is expected and none registers for a while, the verdict is
// UNKNOWN. After a restore, a replica that neither answers nor is registered is named, and fails nothing. Without a
// restore, that is true only on a machine that is gone.
func (a *Scope) Verify(ctx context.Context, base agents.Baseline, done agents.Restored) (agents.Verdict, error) {
	if base.Unheld != "" {
		return agents.Verdict{Verdict: agents.Unknown, OK: true, Checks: []agents.Check{{Name: agents.CheckBaseline,
			Detail: "the scope was not held, so a loss is unknown"}}}, nil
	}
	known, err := parseBaseline(base)
	if err != nil {
		return agents.Verdict{}, err
	}
	if known.Then.Timeline == 0 && done.Backup != nil { // the gate of format 1 did not record it
		known.Then = readScope(a.dir, done.Backup.Keys(a.dir)).lastPromotion()
	}
	p := &proof{Scope: a.withAgentsOf(known, base.Missing...), done: done, base: known, first: map[string]float64{},
		written: map[int64]nodeState{}, followed: map[follower]bool{}, release: a.newRelease(known, done)}
	if done.Confirmed {
		p.release.confirmed = base.Unreported
	}
	for _, n := range known.Agents {
		if n.isPrimary() {
			p.written[n.Position.Timeline] = n
		}
	}
	tick := time.NewTicker(a.poll)
	defer tick.Stop()
	for {
		s, err := p.takeSample(ctx, done)
		if ctx.Err() == nil {
			if err == nil {
				p.release.advance(ctx, s)
				p.noteFollowers(ctx, s)
				if p.slots == nil {
					p.slots = p.checkSlots(ctx, s)
				}
			}
			p.addSample(s, err)
		}
		if p.hasNoAgents() {
			c := agents.Check{Name: "REST", Detail: "no rest is configured and no member is registered: there are " +
				"no nodes to ask"}
			if p.now.scope.isEmpty() {
				c.Detail = a.keyless()
			} else if len(p.rest) > 0 {
				c.Detail = "the backup has no member of it, and no node answers, so it is not held. If it is in use, start " +
					"its last primary FIRST: the first node to return is promoted"
			}
			return agents.Verdict{Verdict: agents.Unknown, OK: true, Checks: []agents.Check{c}}, nil
		}
		v := p.verdict()
		if done.Tell != nil {
			done.Tell(v)
		}
		if v.Unfinished != "" && (done.Change == nil || v.Offer != nil) { // waiting does not end this hold
			return v, nil
		}
		isProven := v.Verdict == agents.NoLoss && p.reached == converged || v.Verdict == agents.Converged && !p.isComparable()
		if v.Unfinished == "" && (isProven || v.Verdict == agents.DataLossSuspected || v.OK && p.staysIdle()) {
			return v, nil
		}
		select {
		case <-tick.C:
			continue
		case <-ctx.Done():
		}
		if err := ctx.Err(); !errors.Is(err, context.DeadlineExceeded) {
			return agents.Verdict{}, err
		}
		return p.verdict(), nil
	}
}

// hasNoAgents reports whether there are no agents to ask: none is expected, and none has registered although a running
// Patroni had the time to do so.
func (p *proof) hasNoAgents() bool {
	if p.etcdErr != nil || p.now == nil || len(p.now.scope.members) > 0 || p.release.waits != "" {
		return false
	}
	if p.base.Unused && p.done.Revision > 0 && len(p.now.names) == 0 && !p.now.scope.isEmpty() {
		return true // the hold has waited for them
	}
	patience := time.Duration(0)
	if !p.now.scope.isEmpty() && p.done.Revision > 0 {
		patience = 2 * p.now.scope.config.loopWait()
	}
	return len(p.rest) == 0 && time.Since(p.done.HealthyAt) >= patience
}

// isComparable reports whether a loss can be excluded: something was restored, and the rows of the last primary are
// accounted for.
func (p *proof) isComparable() bool { return p.done.Revision > 0 && p.whyIncomparable() == "" }

// whyIncomparable returns why a node may have been further than the baseline, or "".
func (p *proof) whyIncomparable() string {
	last, known := p.base.primary()
	leader, seen := string(p.now.scope.value("leader")), p.release.primary != "" // else an earlier call ended the hold
	unseen := slices.IndexFunc(p.now.answers, func(w answer) bool {
		return p.base.Holds && w.name != leader && !p.release.hasSeen(w.base) // the leader lacks none of its own rows
	})
	history := p.now.scope.history()
	replaced := slices.IndexFunc(history, func(c change) bool {
		return c.Timeline >= p.release.furthest.Timeline && c.Leader != "" && c.Leader != leader
	})
	nameless := cmp.Or(p.base.Nameless, p.base.findNameless(history, p.release.furthest.Timeline, p.now.answers))
	switch {
	case p.release.last.GivenUp != "" && p.base.areAllRetired():
		return "the old machines may have had later rows"
	case p.release.last.GivenUp != "":
		return p.release.last.GivenUp
	case !p.base.Holds && len(p.base.Asked) == 0 && seen:
		return "no node was asked before etcd opened"
	case unseen >= 0:
		return p.now.answers[unseen].label() + " may have been a primary, with rows that " + leader + " lacks"
	case seen && p.release.primary != leader:
		return fmt.Sprintf("Patroni has replaced %s by %s since the hold ended", p.release.primary, leader)
	case replaced >= 0 && p.release.furthest.isKnown() && !p.now.scope.config.isStandby():
		return fmt.Sprintf("Patroni has promoted %s since, and then replaced it by %s", history[replaced].Leader, leader)
	case (len(p.absent) > 0 || p.base.Holds) && !seen && known && last.Name != leader,
		known && slices.ContainsFunc(p.absent, func(w answer) bool { return w.base == last.URL }):
		return fmt.Sprintf("%s was the last primary, and may have rows after %s", last.label(), last.Position)
	case slices.ContainsFunc(p.absent, func(w answer) bool { return !p.base.excludes(w.base) }):
		return "a missing node may have taken over" // if the leader was cut off before etcd was lost
	case len(p.unasked) > 0:
		return strings.Join(p.unasked, ", ") + " was not asked, and may have been promoted"
	case p.base.mayMissSuccessor() && slices.ContainsFunc(p.base.Agents, func(n nodeState) bool {
		return cmp.Or(n.Name, leader) == leader // else the leader is that successor
	}):
		return "no replica confirms that " + leader + " has led until etcd was lost"
	case nameless > 0:
		return fmt.Sprintf("the primary of timeline %d is unknown, and may have rows that %s lacks", nameless, leader)
	case seen, known && (p.base.Complete || last.Name == leader), p.base.Complete && p.now.scope.config.isStandby():
		return ""
	}
	return "the position of the last primary was not seen"
}

// absenceCheck names the nodes that are left out of the checks. Patroni rewinds a node that has other rows than the
// primary, so it advises a start only if that is excluded, and never on a machine that is gone.
func (p *proof) absenceCheck() agents.Check {
	unasked := p.base.withoutRetired(p.unasked)
	_, silent := machines(p.done.Gone).without(nil, unasked)
	gone := slices.DeleteFunc(unasked, func(name string) bool { return slices.Contains(silent, name) })
	var details []string
	for _, w := range p.absent {
		if machine := machines(p.done.Gone).nameOf(w); machine != "" {
			gone = append(gone, cmp.Or(w.knownName(), machine))
		} else {
			silent = append(silent, w.label())
		}
	}
	if gone = slices.Compact(slices.Sorted(slices.Values(gone))); len(gone) > 0 {
		details = append(details, "gone: "+strings.Join(gone, ", ")+
			". If one returns, copy its data directory before Patroni starts")
	}
	if len(silent) > 0 {
		advice := "Start Patroni there"
		if len(p.unasked) > 0 || !p.isComparable() {
			advice = adviseCopy(silent) + ". Then start Patroni there"
		}
		details = append(details, "no answer from "+strings.Join(silent, ", ")+". "+advice)
	}
	return agents.Check{Name: "all nodes are back", Detail: strings.Join(details, "; ")}
}

// level is the part of the proof that is true.
type level int

const (
	notBack level = iota
	reconnected
	converged
)

// proof is the state of one Verify.
type proof struct {
	*Scope
	done    agents.Restored
	base    baseline
	release *release

	now      *sample
	results  []result            // of now, in the order of the checks
	first    map[string]float64  // when a check became true, for as long as it stays so
	etcdErr  error               // of the last sample, if etcd did not answer
	held     [3]*sample          // the first sample since which a level's checks hold
	reached  level               // what two samples prove
	absent   []answer            // nodes that are left out of the checks
	unasked  []string            // and those of which only the name is known
	written  map[int64]nodeState // by timeline, the furthest answer of a primary
	followed map[follower]bool   // see noteFollowers
	writable *float64            // seconds from healthy etcd since which a primary accepts writes, nil if unknown
	writer   string              // that primary
	slots    *agents.Check       // see checkSlots
}

// addSample compares a sample with those before.
func (p *proof) addSample(s *sample, err error) {
	p.etcdErr = err
	if err != nil {
		p.held, p.reached = [3]*sample{}, notBack
		return
	}
	p.now, p.size, p.absent, p.unasked = s, s.size, nil, nil
	if p.release.ended {
		p.hurried = nil
	}
	switch isLed := p.release.ended && s.names[string(s.scope.value("leader"))].lock.holds; {
	case isLed && p.done.Revision > 0:
		p.absent = s.removeAbsent(func(answer) bool { return true })
		p.unasked = unmatched(s.answers, p.base.Unasked)
	case isLed:
		p.absent = s.removeAbsent(func(w answer) bool { return machines(p.done.Gone).nameOf(w) != "" })
	}
	for _, w := range s.answers {
		wrote := w.isPrimary() || w.endsOwnWAL() && s.scope.keys["leader"] == nil
		if wrote && w.lsn() > p.written[w.Timeline].Position.LSN {
			p.written[w.Timeline] = w.nodeState(w.name)
		}
	}
	p.noteWritable(s)
	alone := p.check(s)
	p.results = alone
	p.reached = notBack
	wait := s.scope.config.loopWait()
	for l := reconnected; l <= converged; l++ {
		if slices.ContainsFunc(alone, func(r result) bool { return r.level <= l && !r.ok }) {
			p.held[l] = nil
			continue
		}
		if p.held[l] == nil || !hasSameNodes(p.held[l], s) {
			p.held[l] = s
		}
		moved := p.checkProgress(p.held[l], s, l)
		if p.held[l] != s { // one sample shows no progress
			p.results = append(p.results, moved)
		}
		if s.at.Sub(p.held[l].at) >= wait && moved.ok && p.reached == l-1 {
			p.reached = l
		}
	}
	if p.release.wasHeld {
		p.results = slices.Insert(p.results, 0, p.release.check())
	}
	for _, r := range p.results {
		if _, since := p.first[r.name]; !r.ok {
			delete(p.first, r.name)
		} else if !since {
			p.first[r.name] = s.at.Sub(p.done.HealthyAt).Seconds()
		}
	}
}

// verdict returns what the samples prove so far.
func (p *proof) verdict() (v agents.Verdict) {
	v = agents.Verdict{Verdict: agents.NotBack, WritableSeconds: p.writable, WritableOn: p.writer}
	for _, r := range p.results {
		if r.follows { // another check has the cause
			continue
		}
		v.Checks = append(v.Checks, agents.Check{Name: r.name, OK: r.ok, Detail: r.detail, Seconds: p.first[r.name]})
	}
	if p.etcdErr != nil {
		v.Checks = append(v.Checks, agents.Check{Name: "etcd answers", Detail: p.etcdErr.Error()})
	}
	if len(p.absent)+len(p.base.withoutRetired(p.unasked)) > 0 {
		v.Checks = append(v.Checks, p.absenceCheck())
	}
	if p.slots != nil {
		v.Checks = append(v.Checks, *p.slots)
	}
	if p.release.protects {
		v.Checks = append(v.Checks, agents.Check{Name: "the primary's settings were read",
			Detail: p.release.primary + " may have had newer settings than the plan saw. " + protectedNote})
	}
	if p.release.mayBeNoStandby {
		v.Checks = append(v.Checks, agents.Check{Name: "it was a standby cluster", Detail: "it is a standby cluster now, " +
			"and accepts no writes. If it was none before, copy the data directory of its last primary before you change that"})
	}
	if p.release.last.Rewritten {
		v.Checks = append(v.Checks, agents.Check{Name: "the planned settings stayed", Detail: "config was replaced " +
			"during the hold, with any ignore_slots. Patroni drops the replication slots that it does not name: check them"})
	}
	if v.Unfinished = p.release.waits; v.Unfinished != "" {
		v.Unfinished += ". " + noReinit
		v.Offer = p.release.offer
	}
	defer func() {
		v.OK = v.OK && v.Unfinished == ""
		v.Degraded = p.describeDegraded(v)
		v.Next = p.addSlotsStep(p.next(v))
	}()
	switch p.reached {
	case reconnected:
		v.Verdict, v.OK = agents.Reconnected, p.isIdle()
	case converged:
		v.Verdict, v.OK = agents.Converged, true
	}
	// A node that was ahead of the leader may never converge, because its history differs. So the loss is reported as
	// soon as a node leads.
	led := slices.ContainsFunc(p.results, func(r result) bool { return r.name == oneLeader && r.ok })
	if p.reached == notBack || !led || p.done.Revision == 0 {
		p.addStoredLoss(&v)
		return v
	}
	loss := p.loss(p.now)
	c := agents.Check{Name: agents.CheckBaseline, OK: loss.verdict == agents.NoLoss, Detail: loss.detail,
		Short: loss.short}
	if c.OK {
		c.Seconds = p.now.at.Sub(p.done.HealthyAt).Seconds()
	}
	if lost := loss.verdict == agents.DataLossSuspected; lost || p.reached == converged || v.OK && c.OK {
		v.Verdict, v.OK, v.Checks = loss.verdict, !lost, append(v.Checks, c)
	} else if v.OK { // the loss of an idle scope can be unknown too
		v.Checks = append(v.Checks, c)
	}
	return v
}

// addSlotsStep returns the next steps, followed by the removal of an ignore_slots that a restore leaves.
func (p *proof) addSlotsStep(next string) string {
	isRestore := p.done.Revision != 0
	if !isRestore || p.now == nil || !p.now.scope.keepsAllSlots() {
		return next
	}

	if next != "" {
		next += ". Later: "
	}
	return next + "Patroni keeps all replication slots, so an unused one can fill the disk: " + p.now.scope.adviseSlots()
}

// addStoredLoss adds a loss that the stored positions show to a verdict that is not compared with the gate's answers.
// Without a restore, no proof is under way, so the loss is the verdict at once: the old primary may still be copied.
func (p *proof) addStoredLoss(v *agents.Verdict) {
	if p.now == nil {
		return
	}
	if g := p.base.findGap(p.now); g != nil {
		v.OK = false
		v.Checks = append(v.Checks, agents.Check{Name: agents.CheckBaseline, Detail: g.String(), Short: g.short()})
		if p.done.Revision == 0 {
			v.Verdict = agents.DataLossSuspected
		}
	}
}

// isIdle reports whether only WAL is missing for convergence: the leader has written none, so no replica could show
// that it follows.
func (p *proof) isIdle() bool {
	then := p.held[converged]
	if then == nil {
		return false
	}
	leader := p.now.names[string(p.now.scope.value("leader"))]
	for name, w := range p.now.names {
		if !p.now.isArchived(name) && (w.lsn() != then.names[name].lsn() || w.lsn() != leader.lsn()) {
			return false
		}
	}
	return true
}

// idlePatience is how long an idle leader is watched. PostgreSQL writes a record within 15 s after any other.
const idlePatience = 20 * time.Second

// staysIdle reports whether the scope has been idle for so long that only a client would make it write.
func (p *proof) staysIdle() bool {
	patience := idlePatience
	if p.done.Revision == 0 { // no loss can be excluded, so WAL would prove little
		patience /= 2
	}
	return p.isIdle() && p.now.at.Sub(p.held[converged].at) >= patience
}

// lossVerdict is the result of the search for a loss.
type lossVerdict struct {
	verdict string
	detail  string
	short   string // see [agents.Check].Short
	node    string // that had the missing WAL, or ""
}

func lossOf(verdict, format string, args ...any) lossVerdict {
	return lossVerdict{verdict: verdict, detail: fmt.Sprintf(format, args...)}
}

// lossOn returns the verdict that WAL of a node is missing.
func lossOn(node, format string, args ...any) lossVerdict {
	return lossVerdict{verdict: agents.DataLossSuspected, detail: fmt.Sprintf(format, args...), node: node}
}

// wasOlder reports whether a node was on an older timeline than the most advanced agent at the gate.
func (p *proof) wasOlder(name string) bool {
	return name != "" && name != p.release.further && slices.ContainsFunc(p.base.Agents, func(a nodeState) bool {
		return a.label() == name && a.Position.Timeline > 0 && a.Position.Timeline < p.release.furthest.Timeline
	})
}

// loss compares a converged scope with the baseline. If a timeline ended below the baseline, or the last position is
// below it, WAL that an agent had is missing in the scope's history.
func (p *proof) loss(s *sample) lossVerdict {
	want, further := p.release.furthest, cmp.Or(p.release.further, "a node")
	if i := slices.IndexFunc(p.base.Agents, func(a nodeState) bool { return a.Position == want }); i >= 0 {
		further = p.base.Agents[i].label()
	}
	// A node that was behind can begin a timeline with the same number. The LSNs of the two cannot be compared.
	fork := func(name string) lossVerdict {
		return lossOn(further, "%s began another timeline %d, and before the restore %s was at %s", name, want.Timeline,
			further, want)
	}
	if h := p.release.last; h.Split != "" && h.Replaced == string(s.scope.value("leader")) {
		return lossOn(h.Successor, "%s", h.Split)
	} else if h.Split != "" {
		return lossOn(h.Replaced, "%s", h.Split)
	}
	if g := p.base.findGap(s); g != nil {
		return lossVerdict{verdict: agents.DataLossSuspected, detail: g.String(), short: g.short(), node: g.Mark.Node}
	}
	if !want.isKnown() {
		return lossOf(agents.Converged, "no node had reported its position: loss is unknown")
	}
	leader := s.names[string(s.scope.value("leader"))]
	final := position{Timeline: leader.Timeline, LSN: leader.lsn()}
	told := final.Timeline == want.Timeline
	if told && p.wasOlder(leader.name) {
		return fork(leader.name)
	}
	for _, c := range s.scope.history() {
		if n := p.written[c.Timeline]; c.Timeline < final.Timeline && c.LSN < n.Position.LSN {
			return lossOn(n.label(), "timeline %d ended at LSN %s, but its primary %s was seen at %s",
				c.Timeline, formatLSN(c.LSN), n.label(), formatLSN(n.Position.LSN))
		}
		if c.Timeline+1 == want.Timeline && p.wasOlder(c.Leader) {
			return fork(c.Leader)
		}
		if c.Timeline < want.Timeline {
			continue
		}
		told = told || c.Timeline == want.Timeline
		if c.LSN < want.LSN {
			return lossOn(further, "timeline %d ended at LSN %s, but before the restore %s was at %s", c.Timeline,
				formatLSN(c.LSN), further, want)
		}
	}
	if final.less(want) {
		return lossOn(further, "%s is at %s, but before the restore %s was at %s", leader.name, final, further, want)
	}
	if !told {
		return lossOf(agents.Converged, "at %s; history does not say where timeline %d ended, so loss "+
			"against %s is unknown", final, want.Timeline, want)
	}
	if m := p.base.findUncompared(leader, s.scope.history()); m != nil {
		return lossOf(agents.Converged, "at %s; history does not say where timeline %d ended, so loss against %s, "+
			"which %s had reported, is unknown", final, m.Position.Timeline, m.Position, m.Node)
	}
	if why := p.whyIncomparable(); why != "" {
		if bound := p.base.boundLoss(leader, p.done.IsReinstated); bound != "" {
			return lossOf(agents.Converged, "%s. A later loss is unknown: %s", bound, why)
		}
		return lossOf(agents.Converged, "at %s, and before the restore at %s; but %s, so loss is unknown", final, want, why)
	}
	return lossOf(agents.NoLoss, "at %s; before the restore, the furthest known node was at %s. What Patroni's own "+
		"failovers dropped before etcd was lost is not known", final, want)
}
