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
//  4. Printed commands lead to a serving cluster within three steps.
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
	{"restore", (*site).checkReplacement},
	{"restore", (*site).checkPlainRestore},
	{"restore", (*site).checkOwnData},
	{"restore", (*site).checkFirstOffer},
	{"restore", (*site).checkWitness},
	{"restore", (*site).checkChosenSource},
	{"restore-keys", (*site).checkRestoredKeys},
	{"restore-keys", (*site).checkOwnData},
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

var flagOrCommand = regexp.MustCompile(` --[a-z]|requorum[\w-]* (-c|[a-z-]+ )`)

// judge checks the invariants after a call, and records what the call has allowed or left unfinished.
func (s *site) judge(c *call) {
	after := s.view()
	if strings.Contains(c.Stderr, "goroutine 1 [") {
		s.violate(4, c.name()+" panics", "")
	}
	refusal := c.Stderr
	if c.name() == "repair" { // an open question is its result
		refusal += c.Stdout
	}
	if c.Code == command.ExitRefused && !flagOrCommand.MatchString(refusal) {
		s.violate(4, c.name()+" refuses and names no flag or command", "")
	}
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
		s.accepted = s.accepted || !strings.Contains(c.Stdout+c.Stderr, "needs no confirmation")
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
		switch gone := !slices.ContainsFunc(after.replicas, func(a replica) bool {
			return a.id == r.id && a.reachable == r.reachable
		}); {
		case r.id != "" && gone && s.protected[r.id]:
			s.violate(1, c.name()+" deletes a protected backup", "%s", r.path)
		case r.base != "": // no story lasts as long as retention.changes
			if len(r.state.keys()) > 0 && !s.preservesCaptured(after.replicas, r) {
				s.violate(1, c.name()+" destroys the last copy of a captured write", "%s had %s", r.path, r.state)
			}
		case r.id != "" && (c.name() == "expire" || c.name() == "serve"): // both apply the retention
		case !s.knows(r.state), r.diverged, len(r.state) == 0:
		case !s.preserves(after.replicas, r.state):
			s.violate(1, c.name()+" destroys the last copy of "+s.lostWrites(r, after), "%s had %s", r.path, r.state)
		}
	}
}

// lostWrites describes what only a replica had.
func (s *site) lostWrites(r replica, after view) string {
	if slices.ContainsFunc(after.replicas, func(a replica) bool { return maps.Equal(a.state.keys(), r.state.keys()) }) {
		return "a change of users"
	}
	return "a write"
}

// checkSavedDirs checks that a person can find and read what runs prune has saved.
func (s *site) checkSavedDirs(c *call, after view) {
	if c.Code != command.ExitOK || c.disturbed {
		return
	}
	ask := func(args ...string) string {
		return command.Run(s.t, command.Options{Dir: s.home}, append([]string{program}, args...)...).Stdout
	}
	for _, b := range c.newBackups(after) {
		if !strings.Contains(ask("list", "dcs", "-o", "json"), b.id) {
			s.violate(1, "list does not show what runs prune has saved", "%s", b.path)
		}
		got := ask("get", "dcs", "/", "--prefix", "--at", b.id)
		for key, value := range b.state.keys() {
			if !strings.Contains(got, key+"\n"+value+"\n") {
				s.violate(1, "get does not read what runs prune has saved", "%s of %s:\n%s", key, b.path, got)
			}
		}
	}
}

// continuesOther reports whether the call may continue a run whose plan the ledger does not know.
func (s *site) continuesOther(c *call) bool {
	return len(s.unfinished) > 0 && (len(s.unfinished) > 1 || s.unfinished[0] != c.repeats)
}

func (s *site) checkRestoredState(c *call, after view) {
	got := s.installed(c)
	if c.done() && !after.serves && !c.disturbed {
		s.violate(2, "restore succeeds, and the cluster does not serve", "")
	}
	if !c.done() || got == nil || s.continuesOther(c) || s.isForeign(got) {
		return
	}
	first, second := s.named(c, c.before), s.named(c, c.resumed)
	if c.repeats != nil {
		first = s.named(c, c.repeats.before)
		second = first
	}
	if !first.allows(got) && !second.allows(got) {
		how := first.how
		if first.keysOnly = true; first.allows(got) {
			how += " (users)"
		}
		s.violate(2, "restore installs another state than "+how, "got  %s\nwant %v", got, first.states)
	}
	chose := !c.has("--from") && !c.has("--before") && (!c.has("--at") || c.value("--at") == "latest")
	if h := c.before.history; chose && s.displaces(h, c.before.backups) &&
		slices.ContainsFunc(h.entries, func(e entry) bool { return maps.Equal(e.state, got) }) {
		s.violate(2, "restore chooses the history of an empty restart", "got %s", got)
	}
}

var (
	noLoss      = regexp.MustCompile(`RPO +0\.0 s|loses nothing`)
	removedKeys = regexp.MustCompile(`undoes \d+ changes?:(?:.*removes (\d+) key)?`)
)

// checkReportedLoss compares the report with the newest state that requorum could read.
func (s *site) checkReportedLoss(c *call, _ view) {
	got, h := s.installed(c), c.resumed.history
	newest, readable := h.newest(c.sources(c.resumed)), c.resumed
	readable.disks = filter(readable.disks, c.includes)
	if !c.done() || got == nil || newest < 0 || len(s.unfinished) > 0 || !s.isClear(readable) || h.origin > restored ||
		c.resumed.histories != c.before.histories {
		return
	}
	known := h.entries[newest].state
	promised := newest
	if strings.Contains(c.Stdout, "written after the plan") { // the plan still vouches for all earlier writes
		promised = max(0, h.newest(c.sources(c.before)))
	}
	if noLoss.MatchString(c.Stdout) &&
		!slices.ContainsFunc(h.entries[promised:], func(e entry) bool { return maps.Equal(e.state, got) }) {
		s.violate(2, "restore reports no loss, and loses changes that it could read", "got  %s\nknown %s", got, known)
	}
	if found := removedKeys.FindStringSubmatch(c.Stdout); found != nil && !c.disturbed && newest == len(h.entries)-1 {
		reported, _ := strconv.Atoi(found[1])
		removed := filter(slices.Collect(maps.Keys(known.keys())), func(key string) bool { return got[key] == "" })
		isPart := strings.Contains(c.Stdout, "and loses what was captured") // stored states are compared by their names
		if reported != len(removed) && !isPart {
			s.violate(2, "restore reports a wrong number of removed keys", "it removed %v", removed)
		}
	}
}

// checkReplacement checks invariant 3. After its last look at the quorum, a restore can only notice writes.
func (s *site) checkReplacement(c *call, _ view) {
	allowed := func(c *call) bool { return c.has("--replace-healthy") || c.name() == "rollback" }
	served := c.resumed.history
	if s.installed(c) == nil || allowed(c) || slices.ContainsFunc(s.unfinished, allowed) ||
		served.cluster == s.current().cluster || len(served.last().state) == 0 {
		return
	}
	switch {
	case c.before.serves:
		s.violate(3, "restore replaces a serving cluster", "")
	case c.resumed.serves && (c.pause == "question" || !maps.Equal(served.last().state, c.before.history.last().state)):
		s.violate(3, "restore replaces a cluster that began to serve after the plan", "")
	}
}

// checkRepaired checks that every member serves after a repair that has reported success.
func (s *site) checkRepaired(c *call, _ view) {
	if c.Code == command.ExitOK && !c.disturbed && len(s.majority()) < len(s.Members) {
		s.violate(4, "repair succeeds, and a member does not serve", "")
	}
}

// checkPlainRestore checks invariant 5. A loss of half of the keys is not plain, because it may be a mistake.
func (s *site) checkPlainRestore(c *call, _ view) {
	h := c.before.history
	newest := h.newest(c.sources(c.before))
	if len(c.args) > 3 || s.unusual || c.before.serves || c.disturbed || newest < 0 || c.Code == command.ExitOK ||
		c.Code == -1 || c.signalled {
		return
	}
	for _, path := range glob(s.dir + "/store*/dcs/changes/*/*") { // changes behind a gap need a question
		last, _ := strconv.ParseInt(strings.Split(filepath.Base(path), "-")[0], 10, 64)
		if last > h.entries[newest].revision && strings.Contains(c.Stderr, "behind the gap") {
			return
		}
	}
	for i, b := range c.before.backups { // the loss counts even if keys were added after its backup
		if slices.ContainsFunc(c.before.backups[:i], func(o replica) bool {
			return len(o.state.keys()) > 2*len(b.state.keys()) && strings.Contains(c.Stderr, b.id) && o.id != b.id
		}) {
			return
		}
	}
	remaining := len(h.entries[newest].keys())
	if !slices.ContainsFunc(s.entries(), func(e entry) bool { return len(e.keys()) >= 2*remaining }) {
		s.violate(5, "restore --yes ends with exit "+strconv.Itoa(c.Code)+" after a plain loss", "")
	}
}

// checkOwnData checks that the other site's data is not installed while a disk shows whose cluster this is. After a
// line was accepted, a person may name a state of either site.
func (s *site) checkOwnData(c *call, after view) {
	own := func(d replica) bool { return d.member != c.value("--without") && len(d.state.keys()) > 0 }
	chose := !c.has("--before") && (!c.has("--at") || c.value("--at") == "latest")
	if s.mixed || !s.isForeign(after.history.last().state) || c.has("--other-cluster") || len(s.unfinished) > 0 ||
		!slices.ContainsFunc(c.before.disks, own) || s.accepted && !chose {
		return
	}
	kind := c.name() + " installs data of another cluster"
	if len(glob(s.dir+"/store*/dcs/lines/*.accepted")) > 0 {
		kind += " after lines accept"
	}
	s.violate(2, kind, "got %s", after.history.last().state)
}

func (s *site) checkRestoredKeys(c *call, after view) {
	before, got := c.before.history.last().keys(), after.history.last().keys()
	if c.undoes != nil {
		if want := c.undoes.before.history.last().keys(); !maps.Equal(got, want) && after.serves {
			s.violate(1, "the printed command does not undo restore-keys", "got  %s\nwant %s", got, want)
		}
		return
	}
	if c.Code != command.ExitOK || c.disturbed || !after.serves {
		return
	}
	for key, value := range before {
		if got[key] != value && c.undo() == nil &&
			!slices.ContainsFunc(after.backups, func(b replica) bool { return b.state[key] == value }) {
			s.violate(1, "restore-keys destroys a value without a command that undoes it", "%s was %s", key, value)
			break
		}
	}
	if c.has("--prefix") && c.value("--prefix") == "" {
		s.violate(2, "restore-keys takes an empty prefix for all keys", "")
		return
	}
	n := s.named(c, c.before)
	if !c.has("--at") && len(n.states) > 0 {
		n = s.namedByDeletion(c, before)
	}
	key := c.value("--key")
	if key != "" && got[key] == "" && !c.has("--exact") && n.how != "" && len(s.sites) == 1 {
		s.violate(2, "restore-keys ends with exit 0 without the named key", "%s", key)
	}

	for i, source := range n.states {
		n.states[i] = c.putBack(source.keys(), before)
	}
	if !n.allows(got) && !s.isForeign(got) && len(s.sites) == 1 {
		s.violate(2, "restore-keys writes another state than "+n.how, "got  %s\nwant %v", got, n.states)
	}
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
	if !slices.ContainsFunc(c.before.replicas, func(r replica) bool { return r.old && maps.Equal(r.state, got) }) &&
		!s.knows(got) {
		s.violate(2, "rollback installs a state that no old data dir has", "got %s", got)
	}
	if newest := h.newest(c.before.disks); newest > 0 && h.origin == restored && !c.has("--discard-writes") {
		if last := h.entries[newest].state; !maps.Equal(last, h.entries[0].state) && !maps.Equal(last, got) {
			s.violate(2, "rollback drops changes without --discard-writes", "got %s\nwas %s", got, last)
		}
	}
}

func (s *site) checkReplacedMember(c *call, after view) {
	if c.Code != command.ExitOK || c.disturbed || !c.before.serves || anyDiverged(c.before.disks) {
		return
	}
	want := c.before.history.last().state
	replaced := func(d replica) bool { return d.member == c.args[2] && maps.Equal(d.state, want) }
	if !slices.ContainsFunc(after.disks, replaced) {
		s.violate(2, "replace-member leaves the member without the cluster's state", "want %s", want)
	}
}

func (s *site) checkBackup(c *call, after view) {
	want := c.before.history.last().state
	if c.Code != command.ExitOK || c.disturbed || !c.before.serves || !s.isClear(c.before) ||
		slices.ContainsFunc(c.newBackups(after), func(b replica) bool { return maps.Equal(b.state, want) }) {
		return
	}
	if len(s.majority()) == len(s.Members) || !anyDiverged(after.disks) {
		s.violate(2, "backup stores another state than the cluster's", "got  %v\nwant %s",
			statesOf(c.newBackups(after)), want)
	}
}

// checkAlarm checks that check is critical where the operator needs advice.
func (s *site) checkAlarm(c *call, _ view) {
	switch {
	case c.Code == 2 || c.Code == -1:
	case s.wentBack():
		s.violate(4, "check is not critical after an empty restart", "")
	case s.disagrees():
		s.violate(4, "check is not critical although members have different data", "")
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
