package patroni

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
)

// scopeEdits are the changes to the keys of one scope, configured or not.
type scopeEdits struct {
	*scope
	opt      agents.Options
	edits    []agents.Edit
	refusals []agents.Refusal
}

func (t *scopeEdits) remove(rel, format string, args ...any) { t.write(rel, nil, format, args...) }

func (t *scopeEdits) keep(rel, format string, args ...any) {
	t.edits = append(t.edits, agents.Edit{Key: t.dir + rel, Keep: true, Reason: fmt.Sprintf(format, args...),
		Group: t.dir})
}

func (t *scopeEdits) write(rel string, value []byte, format string, args ...any) {
	t.edits = append(t.edits, agents.Edit{Key: t.dir + rel, Value: value, Reason: fmt.Sprintf(format, args...),
		Group: t.dir})
}

func (t *scopeEdits) refuse(what, risk string, choices ...message.Choice) {
	refusal := agents.Refusal{What: "Patroni scope " + t.name() + ": " + what, Risk: risk}
	t.refusals = append(t.refusals, refusal.Offering(choices...))
}

// sorted returns the edits in key order.
func (t *scopeEdits) sorted() []agents.Edit {
	return slices.SortedFunc(slices.Values(t.edits), func(a, b agents.Edit) int { return strings.Compare(a.Key, b.Key) })
}

// removeGhosts decides about all keys except config, status and sync.
func (t *scopeEdits) removeGhosts() {
	for rel, k := range t.keys {
		switch rel {
		case "leader":
			t.remove(rel, "%s led then; a stale leader key makes Patroni promote it without asking how "+
				"far it is", k.Value)
		case "failover":
			t.remove(rel, "a stale failover request is obeyed at once, without a check of WAL or schedule")
		case "failsafe":
			t.remove(rel, "Patroni never promotes a node that is missing there, and others may have joined "+
				"since; the next primary writes it anew")
		case "initialize":
			if id := t.systemID(); id != "" {
				t.keep(rel, "system identifier %s; an agent with another one would refuse to run", id)
			} else {
				t.keep(rel, "it has no system identifier: the scope was being initialized then")
			}
		case "history":
			t.keep(rel, "timelines up to %d; the next primary writes it anew", t.timeline())
		case "optime/leader":
			t.keep(rel, "the next primary writes it anew")
		}
	}
	if t.reserved != nil {
		t.remove("leader", "the hold of an earlier restore")
	}
	for name := range t.members {
		t.remove("members/"+name, "a registration: the agent registers anew if it still lives")
	}
	t.decideOthers()
}

// decideOthers removes the keys that no known version of Patroni has. The directory contains only settings and state,
// and Patroni works without any state: `patronictl remove` deletes all of it. So an unknown key is outdated state of a
// newer version. A directory that is not Patroni's stays as it is.
func (t *scopeEdits) decideOthers() {
	if !t.looksLikePatroni() {
		return
	}
	for _, rel := range slices.Sorted(maps.Keys(t.others)) {
		if prefix, kept := t.opt.Keeps(t.dir + rel); kept {
			t.keep(rel, "--keep-leased %s", prefix)
			continue
		}
		t.remove(rel, "none of Patroni's settings: state of the past, which its owner writes anew")
	}
}

// holdScope writes config and status so that no node can be promoted. newer are the settings of the nodes, or nil.
func (t *scopeEdits) holdScope(known baseline, newer []byte) {
	h := hold{Optime: t.ownOptime(), Unused: known.Unused && !t.opt.OpenPaused, Accepted: t.isAccepted(),
		Reinstatement: t.opt.Reinstatement}
	if earlier, held := holdOf(newer); held && earlier.isOpen() {
		h.Undecided, h.Primaries, h.Findings = true, earlier.Primaries, earlier.Findings
	}
	for _, config := range [][]byte{newer, t.value("config")} {
		if earlier, _ := holdOf(config); earlier.isOpen() {
			h.addNodes(earlier.Nodes, earlier.Size)
		}
	}
	h.addNodes(known.Names, len(known.Asked))
	config, whose := withoutHold(t.value("config")), "the backup's settings"
	switch {
	case newer != nil:
		newer, whose = withoutHold(newer), "the newest settings that could be read"
		if changed := parseConfig(config).settings().changes(parseConfig(newer).settings()); len(changed) > 0 &&
			config != nil {
			whose += ", which differ from the backup's in " + strings.Join(changed, ", ")
		}
		config = newer
	case !h.Unused:
		if known.mayHaveSlots(h.Accepted) {
			config, whose = protectSlots(config), whose+", with ignore_slots"
		}
		config = with(config, "pause", nil)
		if known.isPaused() {
			config = with(config, "pause", []byte("true"))
		} else if parseConfig(withoutHold(t.value("config"))).isPaused() {
			whose += ", and without the backup's pause, which no node confirms"
		}
	}
	if h.Pauses = !parseConfig(config).isPaused(); h.Pauses {
		config = with(config, "pause", []byte("true"))
		whose += "; paused until the last primary is released"
	} else {
		whose += "; the scope is paused, and stays so"
	}
	if h.Unused {
		whose += fmt.Sprintf("; the hold ends if no node answers within %s", registerTime)
	}
	t.write("config", h.mark(config), "%s", whose)
	t.write("status", t.statusAt(unreachable), "a position that no node has, so that `patronictl resume` promotes "+
		"no node either")
	t.reserveLeader(known, h, parseConfig(config))
}

// keepSettings keeps config and status of a scope whose nodes are not asked. If the backup was taken during a hold, it
// removes the hold. whyPaused is the reason to pause the scope, or "".
func (t *scopeEdits) keepSettings(whyPaused string) {
	config := withoutHold(t.value("config"))
	_, held := holdOf(t.value("config"))
	switch {
	case t.keys["config"] == nil:
	case t.config == nil:
		t.keep("config", "kept, although it holds no JSON object")
	case whyPaused != "" && !parseConfig(config).isPaused():
		t.write("config", with(config, "pause", []byte("true")),
			"%s: no node is promoted until `patronictl resume`", whyPaused)
	case held:
		t.write("config", config, "the settings as they were, without the hold of an earlier restore")
	case t.config.isPaused():
		t.keep("config", "the settings as they were: paused, so no node is promoted until `patronictl resume`")
	default:
		t.keep("config", "the settings as they were: not paused, synchronous mode %s", t.config.synchronousMode())
	}
	if held {
		t.write("status", t.statusAt(t.ownOptime()), "the position as it was before the hold of an earlier restore")
	} else if t.keys["status"] != nil {
		t.keep("status", "the next primary writes it anew")
	}
}

// pauseByFlag returns the argument of keepSettings that the flags ask for.
func pauseByFlag(opt agents.Options) string {
	if opt.OpenPaused {
		return "--open-paused"
	}
	return ""
}

// refuseForeign compares the key initialize with the system identifiers of the nodes.
func (t *scopeEdits) refuseForeign(known baseline) {
	id, ids := t.systemID(), nodesByID{}
	for _, a := range known.Agents {
		ids.add(a.SystemID, a.label())
	}
	if id == "" || t.isAccepted() || len(ids) == 0 || len(ids) == 1 && ids[id] != nil {
		return
	}
	t.refuse(fmt.Sprintf("initialize has system identifier %s, but PostgreSQL runs with %s", id, ids),
		"this may be the backup of another cluster. After a major upgrade of PostgreSQL it is right: with the flag, "+
			"initialize gets the identifier that all nodes report",
		offerUnverified(t.name()).OnlyIf("PostgreSQL had a major upgrade since the backup"))
}

// isAccepted reports whether --accept-unverified names the scope, by its directory or by its last part.
func (t *scopeEdits) isAccepted() bool { return accepts(t.opt, t.name()) }

func accepts(opt agents.Options, name string) bool {
	return slices.ContainsFunc(opt.AcceptUnverified, func(given string) bool { return isNamed(given, name) })
}

// isNamed reports whether a flag's value names a scope: by its directory or by its last part.
func isNamed(given, name string) bool {
	given = strings.TrimSuffix(given, "/")
	return given != "" && (given == name || strings.HasSuffix(name, "/"+strings.TrimPrefix(given, "/")) &&
		!strings.HasPrefix(given, "/"))
}

func checkOptions(opt agents.Options) error {
	switch opt.PatroniSync {
	case "", agents.PatroniSyncRemove, agents.PatroniSyncKeep:
		return nil
	}
	return fmt.Errorf("--patroni-sync %s: give remove or keep", opt.PatroniSync)
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}
