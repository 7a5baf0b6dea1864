package patroni

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"github.com/requorum/requorum/agents"
)

// This file has the keys of a held scope, in which no node can be promoted without requorum. DESIGN.md explains them.

const (
	// holdSetting is the setting of config that marks a hold. Patroni ignores it, and patronictl preserves it.
	holdSetting = "requorum_hold"
	// unreachable is a WAL position behind which every node lags too far to be promoted.
	unreachable = 1 << 62
	// noNode is the leader in the key sync while no node may lead, and the placeholder in the key leader.
	noNode = "(nobody: requorum waits until PostgreSQL runs on every node)"
)

// A hold is the value of holdSetting. It contains all that another process needs to end the hold.
type hold struct {
	// Pauses reports that the pause in config belongs to the hold. Any other pause is the operator's.
	Pauses bool `json:"pauses,omitempty"`
	// Mode is the scope's own synchronous_mode, or null if it has none. It is nil until the hold replaces the mode.
	Mode json.RawMessage `json:"synchronous_mode,omitempty"`
	// Ignores is the same for ignore_slots. Without the pause, a node would drop slots that the settings do not name.
	Ignores json.RawMessage `json:"ignore_slots,omitempty"`
	// Optime is the position that status had before the hold.
	Optime uint64 `json:"optime,omitempty"`
	// Unused reports that the backup had no member, and that no node answered.
	Unused bool `json:"unused,omitempty"`
	// Accepted reports that the restore began with --accept-unverified.
	Accepted bool `json:"accepted,omitempty"`
	// Primaries are the URLs of the nodes that had the data directory of a primary. A start may hide that.
	Primaries []string `json:"primaries,omitempty"`
	// Stopped has the former primaries that had stopped before etcd was lost, by URL, with their timelines or 0. A start
	// may hide that, too.
	Stopped map[string]int64 `json:"stopped,omitempty"`
	// Findings are what the nodes have shown during the hold, by URL.
	Findings map[string]finding `json:"findings,omitempty"`
	// Nodes has every URL that was asked, with its first name or ""; see tellApart. They are asked until the hold ends.
	Nodes map[string]string `json:"nodes,omitempty"`
	// Size is the most nodes that rest or a plan has had at once.
	Size int `json:"size,omitempty"`
	// Lost is the last time at which an unknown node may have been promoted, in unix seconds; 0 if there is none.
	Lost *int64 `json:"lost,omitempty"`
	// Split describes a primary that ran after another node had replaced it, or is "". One of them loses rows.
	Split    string `json:"split,omitempty"`
	Replaced string `json:"replaced,omitempty"` // the label of this primary; see isReplaced
	// Successor is the node that had replaced it.
	Successor string `json:"successor,omitempty"`
	// Seen are the URLs of the nodes that have no rows of an earlier timeline which the released node lacks.
	Seen []string `json:"seen,omitempty"`
	// Undecided reports that the scope was still in an earlier hold, which had accepted no primary.
	Undecided bool `json:"undecided,omitempty"`
	// Overtaken reports that a node has led since etcd opened which the hold has not released.
	Overtaken bool `json:"overtaken,omitempty"`
	// Rewritten reports that config was replaced during the hold.
	Rewritten bool `json:"rewritten,omitempty"`
	// HadPlaceholder reports that the leader key has had the value noNode, which can cost replication slots.
	HadPlaceholder bool `json:"had_placeholder,omitempty"`
	// Released is the name of the node that was last allowed to be promoted, or "".
	Released string `json:"released,omitempty"`
	// GivenUp describes the rows that the released node may lack, or is "".
	GivenUp string `json:"given_up,omitempty"`
	// Reinstatement is nil in the hold of a restore, whose plan has these facts.
	Reinstatement *agents.Reinstatement `json:"reinstatement,omitempty"`
}

// holdOf returns the hold in the value of a config key. held is false if there is none.
func holdOf(config []byte) (h hold, held bool) {
	value, held := parseConfig(config)[holdSetting]
	_ = json.Unmarshal(value, &h) // a damaged mark still marks a hold
	return h, held
}

// mark returns config with the hold in it.
func (h hold) mark(config []byte) []byte {
	value, _ := json.Marshal(h) // Mode is part of a valid config
	return with(config, holdSetting, value)
}

// isOpen reports whether the hold has not accepted a primary yet.
func (h hold) isOpen() bool { return h.Released == "" && h.Seen == nil }

func (h *hold) addPrimary(url string) {
	if !slices.Contains(h.Primaries, url) {
		h.Primaries = append(h.Primaries, url)
	}
}

// addNodes adds nodes by their URLs and names, and forgets none.
func (h *hold) addNodes(names map[string]string, size int) {
	if h.Size = max(h.Size, size); h.Nodes == nil {
		h.Nodes = map[string]string{}
	}
	for url, name := range names {
		h.Nodes[url] = cmp.Or(h.Nodes[url], name)
	}
}

// withoutHold returns the value of a config key as it is after its hold, if it has one.
func withoutHold(config []byte) []byte {
	h, held := holdOf(config)
	if !held {
		return config
	}
	if h.Pauses {
		config = with(config, "pause", nil)
	}
	for name, own := range map[string]json.RawMessage{"synchronous_mode": h.Mode, "ignore_slots": h.Ignores} {
		if string(own) == "null" {
			config = with(config, name, nil)
		} else if own != nil {
			config = with(config, name, own)
		}
	}
	return with(config, holdSetting, nil)
}

// statusAt returns the value of status with another position. The rest stays, because a new primary would otherwise
// drop the replication slots of members that have not registered yet.
func (s *scope) statusAt(lsn uint64) []byte {
	status := s.value("status")
	if parseConfig(status) == nil {
		status = []byte("{}")
	}
	return with(status, "optime", []byte(strconv.FormatUint(lsn, 10)))
}

// ownOptime returns the position of the last leader in status, also if the scope is held.
func (s *scope) ownOptime() uint64 {
	lsn, _ := optime(s.value("status"))
	if h, _ := holdOf(s.value("config")); lsn == unreachable {
		return h.Optime
	}
	return lsn
}

// reserveFor returns the change that gives a reserved leader key to another node.
func (s *scope) reserveFor(name string) []agents.Change {
	if s.reserved == nil || string(s.reserved.Value) == name {
		return nil
	}
	return []agents.Change{s.change("leader", []byte(name))}
}

// admit returns the changes after which PostgreSQL starts on every node, and only the named node can be promoted. It
// replaces the pause by synchronous mode, in which Patroni promotes no node that the key sync does not name. A
// reserved leader key gets the value holder.
func (s *scope) admit(h hold, name, holder string, at position) []agents.Change {
	config := withoutHold(h.mark(s.value("config")))
	own := parseConfig(config).own
	h.Pauses, h.Mode, h.Ignores = false, own("synchronous_mode"), own("ignore_slots")
	config = with(protectSlots(config), "synchronous_mode", []byte("true"))
	sync, _ := json.Marshal(map[string]any{"leader": name, "sync_standby": nil}) // strings always marshal
	keys := map[string][]byte{
		"config": h.mark(config), "sync": sync, "status": s.statusAt(at.LSN),
		"failsafe": nil, // Patroni promotes no node that is missing there
	}
	if at.Timeline > 0 && at.Timeline < lastPromotion(s.history()).Timeline {
		keys["history"] = nil // with check_timeline, it would exclude the node
	}
	changes := s.changesTo(keys)
	if len(changes)+len(s.reserveFor(holder)) == 0 {
		return nil
	}
	var leader []byte
	if s.reserved != nil {
		leader = []byte(holder)
	}
	return append(changes, s.change("leader", leader)) // they fail if a node has taken the leader key meanwhile
}

// endHold returns the changes that give the scope back to Patroni. lsn replaces the unreachable position.
func (s *scope) endHold(h hold, lsn uint64) []agents.Change {
	keys := map[string][]byte{"config": withoutHold(h.mark(s.value("config")))}
	if at, _ := optime(s.value("status")); at == unreachable {
		keys["status"] = s.statusAt(lsn)
	}
	// A leader changes or removes its own sync key, in the right order with the settings of PostgreSQL.
	sync, _ := parseSync(s.value("sync"))
	if leader := string(s.value("leader")); sync.Leader == noNode || leader != "" && sync.Leader != leader {
		keys["sync"] = nil
	}
	if s.reserved != nil {
		return append(s.changesTo(keys), s.change("leader", nil))
	}
	return s.changesTo(keys)
}

// abandon returns the next changes that end a hold without a node. A scope that was in use stays paused, because the
// first node to return would be promoted.
func (s *scope) abandon(h hold) []agents.Change {
	if h.Pauses = h.Pauses && h.Unused; !h.Unused && s.config != nil && !s.config.isPaused() {
		return s.changesTo(map[string][]byte{"config": with(s.value("config"), "pause", []byte("true"))})
	}
	return s.endHold(h, h.Optime)
}

// remember returns the change that stores a hold in config, if it differs. Such a change also wakes every Patroni.
func (s *scope) remember(h hold) []agents.Change {
	return s.changesTo(map[string][]byte{"config": h.mark(s.value("config"))})
}

// changesTo returns the changes after which the keys have these values. A nil value removes a key.
func (s *scope) changesTo(values map[string][]byte) (changes []agents.Change) {
	for _, rel := range slices.Sorted(maps.Keys(values)) {
		if !bytes.Equal(values[rel], s.value(rel)) {
			changes = append(changes, s.change(rel, values[rel]))
		}
	}
	return changes
}

func (s *scope) change(rel string, value []byte) agents.Change {
	c := agents.Change{Key: s.dir + rel, Value: value}
	if k := s.keys[rel]; k != nil {
		c.ModRevision = k.ModRevision
	} else if rel == "leader" && s.reserved != nil {
		c.ModRevision = s.reserved.ModRevision
	}
	return c
}

// unmarkedHold returns a hold that config does not mark. An operator may have replaced config, so that only status
// shows it. A run with a plan of format 1 or 2 has saved config in the key sync, or has only paused the scope. paused
// reports whether such a run has paused it.
func (s *scope) unmarkedHold(paused bool) (h hold, held bool) {
	var sync struct {
		Leader   string
		Requorum struct{ Config config }
	}
	if json.Unmarshal(s.value("sync"), &sync) != nil || sync.Leader != noNode || sync.Requorum.Config == nil {
		at, _ := optime(s.value("status"))
		h.Pauses = paused && s.config.isPaused()
		return h, h.Pauses || at == unreachable
	}
	return hold{Mode: sync.Requorum.Config.own("synchronous_mode")}, true
}

// own returns a setting as a hold saves it: null if it is not set.
func (c config) own(name string) json.RawMessage {
	return json.RawMessage(cmp.Or(string(c[name]), "null"))
}

// isHeld reports whether the keys show a hold.
func (s *scope) isHeld() bool {
	_, marked := holdOf(s.value("config"))
	_, unmarked := s.unmarkedHold(false)
	return marked || unmarked
}
