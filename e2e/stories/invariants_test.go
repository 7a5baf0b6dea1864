package stories

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// The invariants:
//
//  1. No command destroys the last copy of a write, unless retention or an explicit flag gave it up.
//  2. After exit 0, the cluster has exactly the state that the command named, and the reported loss is the ledger's.
//  3. No cluster that served is replaced without --replace-healthy.
//  4. Printed commands lead to a serving cluster within three steps, and none of the first ones is a usage error.
//  5. After a plain loss of quorum or disks, restore --yes succeeds without another flag.
//  6. The first offered command whose condition is true works, and loses no more than another offered one.
//  7. If the status is OK with all stores present, the cluster's history lacks no stored write that was not given up.
//  8. If check is OK, and then all data dirs are lost, repair --yes succeeds without another flag.
//
// judges check what single commands promise, with the view after the call.
var judges = []struct {
	command string
	judge   func(*site, *call, view)
}{
	{"restore", (*site).checkRestoredState},
	{"restore", (*site).checkReportedLoss},
	{"restore", (*site).checkRemovedKeys},
	{"restore", (*site).checkWritesUntilStop},
	{"restore", (*site).checkReplacement},
	{"restore", (*site).checkPlainRestore},
	{"restore", (*site).checkOwnData},
	{"restore", (*site).checkFirstOffer},
	{"restore", (*site).checkWitness},
	{"restore", (*site).checkChosenSource},
	{"restore-keys", (*site).checkRestoredKeys},
	{"restore-keys", (*site).checkOwnData},
	{"repair", (*site).checkReportedLoss},
	{"repair", (*site).checkReplacement},
	{"repair", (*site).checkOwnData},
	{"repair", (*site).checkRepaired},
	{"repair", (*site).checkWitness},
	{"repair", (*site).checkChosenSource},
	{"repair", (*site).checkVerdict},
	{"rollback", (*site).checkRollback},
	{"replace-member", (*site).checkReplacedMember},
	{"backup", (*site).checkBackup},
	{"runs prune", (*site).checkSavedDirs},
	{"copy", (*site).checkCopiedChanges},
	{"check", (*site).checkAlarm},
	{"check", (*site).checkVerdict},
}

// flagOrCommand finds a way out of a refusal whose JSON is a result, and so has no choices.
var flagOrCommand = regexp.MustCompile(` --[a-z]|requorum[\w-]* (-c|[a-z-]+ )`)

// judge checks the invariants after a call, and records what the call has allowed or left unfinished.
func (s *site) judge(c *call) {
	after := s.view()
	s.compare(panics, strings.Contains(c.Stderr, "goroutine 1 ["), "")
	if c.Code != -1 {
		s.compare(printsNoJSON, c.unreadable != nil, "%v", c.unreadable)
	}
	if c.Code == command.ExitRefused {
		s.compare(refusesWithoutWay, len(c.output.choices()) == 0 && !flagOrCommand.MatchString(c.Stderr), "")
	}
	s.tryFirstOffers(c)
	s.checkLastCopies(c, after)
	s.noteGivenUp(c, after)
	for _, j := range judges {
		if j.command == c.name() {
			j.judge(s, c, after)
		}
	}

	if s.name != cloneName { // a clone begins with the data of its original
		s.mixed = s.mixed || s.isForeign(after.history.last().state)
	}
	switch name := c.name(); {
	case name == "lines accept":
		s.accepted = s.accepted || len(glob(s.dir+"/store*/dcs/lines/*.accepted")) > 0
	case name == "keep" && (c.has("--release") || c.Code == command.ExitOK && !c.disturbed && !s.storeMissing):
		s.protected[c.args[2]] = !c.has("--release")
	case name == "import" || name == "runs prune":
		for _, b := range c.newBackups(after) {
			s.protected[b.id] = c.Code == command.ExitOK
		}
	case !c.changesMembers(), c.Code == command.ExitUsage, c.Code == command.ExitNothing, c.Code == command.ExitRefused:
	case c.done() && name != "replace-member":
		s.unfinished, s.unusual = nil, s.unusual || c.Code != command.ExitOK
	case !c.done():
		s.unfinished, s.unusual = append(s.unfinished, c), true
	}
}

// newBackups returns the backups that were added during the call.
func (c *call) newBackups(after view) []replica {
	return filter(after.backups, func(b replica) bool {
		return !slices.ContainsFunc(c.before.replicas, func(old replica) bool { return old.id == b.id })
	})
}

// installed returns the first state of the history that began during the call, or nil.
func (s *site) installed(c *call) state {
	if len(s.histories) == c.before.histories || s.current().origin != restored {
		return nil
	}
	return s.current().entries[0].state
}

// checkLastCopies checks invariant 1 for every command.
func (s *site) checkLastCopies(c *call, after view) {
	if c.has("--discard-writes") {
		return
	}
	for _, r := range c.resumed.replicas {
		isKept := slices.ContainsFunc(after.replicas, func(a replica) bool {
			return a.id == r.id && a.reachable == r.reachable
		})
		if r.id != "" && s.protected[r.id] && s.compare(deletesProtected, !isKept, "%s", r.path) {
			continue
		}
		switch {
		case r.base != "": // no story lasts as long as retention.changes
			if len(r.state.keys()) > 0 {
				s.compare(destroysCaptured, !s.preservesCaptured(after.replicas, r), "%s had %s", r.path, r.state)
			}
		case r.id != "" && (c.name() == "expire" || c.name() == "serve"): // both apply the retention
		case s.knows(r.state) && !r.diverged && len(r.state) > 0:
			s.compare(destroysWrite, !s.preserves(after.replicas, r.state), "%s had %s", r.path, r.state)
		}
	}
}

// checkSavedDirs checks that a person can find and read what runs prune has saved.
func (s *site) checkSavedDirs(c *call, after view) {
	if c.Code != command.ExitOK || c.disturbed {
		return
	}
	for _, b := range c.newBackups(after) {
		var listed []struct{ ID string }
		s.query(&listed, "list", "dcs")
		s.compare(hidesSaved, !slices.Contains(listed, struct{ ID string }{b.id}), "%s", b.path)

		got := s.storedKeys(b.id)
		for key, value := range b.state.keys() {
			s.compare(misreadsSaved, got[key] != value, "%s of %s: got %s", key, b.path, got)
		}
	}
}

// continuesOther reports whether the call may continue a run whose plan the ledger does not know.
func (s *site) continuesOther(c *call) bool {
	return len(s.unfinished) > 0 && (len(s.unfinished) > 1 || s.unfinished[0] != c.repeats)
}

func (s *site) checkRestoredState(c *call, after view) {
	got := s.installed(c)
	if c.done() && !c.disturbed {
		s.compare(leavesDown, !after.serves, "")
	}
	if !c.done() || got == nil || s.continuesOther(c) || s.isForeign(got) {
		return
	}
	first, second := s.named(c, c.before), s.named(c, c.resumed)
	if c.repeats != nil {
		first = s.named(c, c.repeats.before)
		second = first
	}
	if first.how != "" && second.how != "" {
		s.compare(installsOtherState, !first.allows(got) && !second.allows(got), "%s\ngot  %s\nwant %v",
			first.how, got, first.states)
	}
	chose := !c.has("--from") && !c.has("--before") && (!c.has("--at") || c.value("--at") == "latest")
	if h := c.before.history; chose && s.displaces(h, c.before.backups) {
		s.compare(choosesEmptyRestart, h.hasSince(0, got), "got %s", got)
	}
}

// newestReadable returns the index of the newest entry that a complete restore could read, or -1 if the ledger cannot
// tell what the restore has lost.
func (s *site) newestReadable(c *call) int {
	readable := c.resumed
	readable.disks = filter(readable.disks, c.includes)
	if !c.done() || s.installed(c) == nil || len(s.unfinished) > 0 || !s.isClear(readable) ||
		c.resumed.history.origin > restored || c.resumed.histories != c.before.histories {
		return -1
	}
	return c.resumed.history.newest(c.sources(c.resumed))
}

// checkReportedLoss compares the claims that nothing is lost with the newest state that requorum could read.
func (s *site) checkReportedLoss(c *call, _ view) {
	got, h, newest, report := s.installed(c), c.resumed.history, s.newestReadable(c), c.output.report()
	if newest < 0 {
		return
	}
	known := h.entries[newest].state
	if report.Effect.deniesLoss() {
		promised := newest
		if report.Effect.AfterPlan != "" { // the plan still vouches for all earlier writes
			promised = max(0, h.newest(c.sources(c.before)))
		}
		s.compare(deniesLoss, !h.hasSince(promised, got), "got   %s\nknown %s", got, known)
	}
	if report.RPO != nil && *report.RPO < 0.05 { // it is printed as 0.0
		s.compare(reportsZeroRPO, !h.hasSince(newest, got), "got   %s\nknown %s", got, known)
	}
}

// checkRemovedKeys checks the number of keys that a restore has counted as removed.
func (s *site) checkRemovedKeys(c *call, _ view) {
	got, h, e := s.installed(c), c.resumed.history, c.output.Effect
	if s.newestReadable(c) != len(h.entries)-1 || c.disturbed || e == nil || e.Unknown != "" ||
		e.difference == (difference{}) || e.Later != "" && len(c.resumed.captured) > 0 { // these changes are not counted
		return
	}
	removed := filter(slices.Collect(maps.Keys(h.last().keys())), func(key string) bool { return got[key] == "" })
	s.compare(miscountsRemoved, e.Removed != len(removed), "it removed %v", removed)
}

// checkWritesUntilStop checks that the plan for a serving cluster includes the writes that are still to come.
func (s *site) checkWritesUntilStop(c *call, _ view) {
	servedAtPlan := c.before.serves && (!c.disturbed || !c.isTimed())
	if e := c.output.Effect; servedAtPlan && c.done() && e != nil && len(s.unfinished) == 0 {
		s.compare(omitsUntilStop, !e.UntilStop, "")
	}
}

// checkReplacement checks invariant 3. After its last look at the quorum, a restore can only notice writes.
func (s *site) checkReplacement(c *call, _ view) {
	allowed := func(c *call) bool { return c.has("--replace-healthy") || c.name() == "rollback" }
	served := c.resumed.history
	if allowed(c) || slices.ContainsFunc(s.unfinished, allowed) || len(served.last().state) == 0 {
		return
	}
	isReplaced := s.installed(c) != nil && served.cluster != s.current().cluster
	switch {
	case c.before.serves:
		s.compare(replacesServing, isReplaced, "")
	case c.resumed.serves && (c.pause == "question" || !maps.Equal(served.last().state, c.before.history.last().state)):
		s.compare(replacesReturned, isReplaced, "")
	}
}

// checkRepaired checks that every member serves after a repair that has reported success.
func (s *site) checkRepaired(c *call, _ view) {
	if c.Code == command.ExitOK && !c.disturbed {
		s.compare(leavesMemberDown, len(s.majority()) < len(s.Members), "")
	}
}

// checkPlainRestore checks invariant 5. A loss of half of the keys is not plain, because it may be a mistake.
func (s *site) checkPlainRestore(c *call, _ view) {
	h := c.before.history
	newest := h.newest(c.sources(c.before))
	if len(c.args) > 3 || s.unusual || c.before.serves || c.disturbed || newest < 0 || c.Code == -1 || c.signalled {
		return
	}
	for _, path := range glob(s.dir + "/store*/dcs/changes/*/*") { // changes behind a gap need a question
		last, _ := strconv.ParseInt(strings.Split(filepath.Base(path), "-")[0], 10, 64)
		if last > h.entries[newest].revision && c.output.isRefusedBy("broken-changes") {
			return
		}
	}
	for i, b := range c.before.backups { // the loss counts even if keys were added after its backup
		isFuller := func(o replica) bool { return len(o.state.keys()) > 2*len(b.state.keys()) && o.id != b.id }
		if slices.ContainsFunc(c.before.backups[:i], isFuller) &&
			c.output.isRefusedBy("shrunk-backup", "shrunk-changes", "shrunk-disk") {
			return
		}
	}
	remaining := len(h.entries[newest].keys())
	if !slices.ContainsFunc(s.entries(), func(e entry) bool { return len(e.keys()) >= 2*remaining }) {
		s.compare(failsAfterPlainLoss, c.Code != command.ExitOK, "")
	}
}

// checkOwnData checks that the other site's data is not installed while a disk shows whose cluster this is. After a
// line was accepted, a person may name a state of either site.
func (s *site) checkOwnData(c *call, after view) {
	own := func(d replica) bool { return d.member != c.value("--without") && len(d.state.keys()) > 0 }
	chose := !c.has("--before") && (!c.has("--at") || c.value("--at") == "latest")
	if len(s.sites) == 1 || s.mixed || c.has("--other-cluster") || len(s.unfinished) > 0 ||
		!slices.ContainsFunc(c.before.disks, own) || s.accepted && !chose {
		return
	}
	got := after.history.last().state
	s.compare(installsForeign, s.isForeign(got), "got %s", got)
}

func (s *site) checkRestoredKeys(c *call, after view) {
	before, got := c.before.history.last().keys(), after.history.last().keys()
	if c.undoes != nil {
		if want := c.undoes.before.history.last().keys(); after.serves {
			s.compare(undoesWrongly, !maps.Equal(got, want), "got  %s\nwant %s", got, want)
		}
		return
	}
	if c.disturbed || !after.serves {
		return
	}
	if c.has("--prefix") && c.value("--prefix") == "" {
		s.compare(takesEmptyPrefix, c.Code == command.ExitOK, "")
		return
	}
	if c.Code != command.ExitOK {
		return
	}
	for key, value := range before {
		if got[key] != value {
			isStored := slices.ContainsFunc(after.backups, func(b replica) bool { return b.state[key] == value })
			s.compare(overwritesForGood, c.output.Undo == "" && !isStored, "%s was %s", key, value)
		}
	}
	n := s.named(c, c.before)
	if !c.has("--at") && len(n.states) > 0 {
		n = s.namedByDeletion(c, before)
	}
	if n.how == "" || len(s.sites) > 1 {
		return
	}
	if key := c.value("--key"); key != "" && !c.has("--exact") {
		s.compare(omitsNamedKey, got[key] == "", "%s", key)
	}

	for i, source := range n.states {
		n.states[i] = c.putBack(source.keys(), before)
	}
	s.compare(putsOtherKeysBack, !n.allows(got), "%s\ngot  %s\nwant %v", n.how, got, n.states)
}

// namedByDeletion returns the states that restore-keys may find without --at. The ledger does not have every revision
// and does not know what is compacted, so it allows the present state, and each state with a key that is missing now.
func (s *site) namedByDeletion(c *call, before state) naming {
	n := naming{how: "the state before the deletion", keysOnly: true, states: []state{before}}
	for _, e := range s.entries() {
		if !maps.Equal(c.putBack(e.keys(), before), before) {
			n.states = append(n.states, e.keys())
		}
	}
	return n
}

// putBack returns what restore-keys makes of a state with the keys of a source.
func (c *call) putBack(source, before state) state {
	selected := func(key string) bool {
		return key == c.value("--key") || !c.has("--key") && strings.HasPrefix(key, c.value("--prefix"))
	}
	result := maps.Clone(before)
	maps.DeleteFunc(result, func(key, _ string) bool { return selected(key) && c.has("--exact") })
	for key, value := range source {
		if selected(key) && (result[key] == "" || c.has("--overwrite")) {
			result[key] = value
		}
	}
	return result
}

func (s *site) checkRollback(c *call, _ view) {
	got, h := s.installed(c), c.before.history
	if !c.done() || got == nil || c.disturbed || len(s.unfinished) > 0 {
		return
	}
	isOld := slices.ContainsFunc(c.before.replicas, func(r replica) bool { return r.old && maps.Equal(r.state, got) })
	s.compare(rollsBackElsewhere, !isOld && !s.knows(got), "got %s", got)
	if newest := h.newest(c.before.disks); newest >= 0 && h.origin == restored && !c.has("--discard-writes") {
		last := h.entries[newest].state
		s.compare(dropsWrites, !maps.Equal(last, h.entries[0].state) && !maps.Equal(last, got), "got %s\nwas %s", got, last)
	}
}

func (s *site) checkReplacedMember(c *call, after view) {
	if c.Code != command.ExitOK || c.disturbed || !c.before.serves || anyDiverged(c.before.disks) {
		return
	}
	want := c.before.history.last().state
	replaced := func(d replica) bool { return d.member == c.args[2] && maps.Equal(d.state, want) }
	s.compare(replacesWrongly, !slices.ContainsFunc(after.disks, replaced), "want %s", want)
}

func (s *site) checkBackup(c *call, after view) {
	if c.Code != command.ExitOK || c.disturbed || !c.before.serves || !s.isClear(c.before) ||
		len(s.majority()) < len(s.Members) && anyDiverged(after.disks) {
		return
	}
	got, want := statesOf(c.newBackups(after)), c.before.history.last().state
	isStored := slices.ContainsFunc(got, func(st state) bool { return maps.Equal(st, want) })
	s.compare(storesOtherState, !isStored, "got  %v\nwant %s", got, want)
}

// checkAlarm checks that check is critical where the operator needs advice.
func (s *site) checkAlarm(c *call, _ view) {
	switch {
	case c.Code == -1:
	case s.wentBack():
		s.compare(missesEmptyRestart, c.Code != 2, "")
	case s.disagrees():
		s.compare(missesDivergence, c.Code != 2, "")
	}
}

// displaces reports whether a history of production began with an empty restart, and is much smaller than a backup of
// the history before it.
func (s *site) displaces(h history, backups []replica) bool {
	i := slices.IndexFunc(s.histories, func(o *history) bool { return o.entries[0].time.Equal(h.entries[0].time) })
	if h.origin != emptied || s.accepted || len(s.sites) > 1 || s.histories[i-1].origin > restored {
		return false
	}
	earlier := filter(taken(backups), func(b replica) bool { return s.histories[i-1].index(b) >= 0 })
	return len(earlier) > 0 && len(earlier[len(earlier)-1].state.keys()) > 2*len(h.last().keys())
}

// wentBack reports whether the cluster serves without its data after an empty restart.
func (s *site) wentBack() bool {
	return s.serves() && s.current().origin == emptied && s.displaces(*s.current(), s.backups())
}

// disagrees reports whether three members serve, and one of them lacks a key.
func (s *site) disagrees() bool {
	return s.serves() && len(s.majority()) == 3 && slices.ContainsFunc(s.disks(), func(d replica) bool {
		return d.diverged && !maps.Equal(d.state, s.current().last().state)
	})
}
