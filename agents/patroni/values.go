package patroni

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// config is the value of a scope's config key: Patroni's dynamic settings.
type config map[string]json.RawMessage

// parseConfig returns nil for anything but a JSON object.
func parseConfig(value []byte) config {
	var c config
	if json.Unmarshal(value, &c) != nil {
		return nil
	}
	return c
}

// looksDynamic reports whether these are settings of Patroni, and not the file of another program with the name config.
func (c config) looksDynamic() bool { return c.countKnown() >= 2 }

// fitsDynamicFile reports whether this can be a node's patroni.dynamic.json. That file has only what was set, which can
// be a single section. A patroni.yml also has the section postgresql, but names the node's REST API.
func (c config) fitsDynamicFile() bool { return c.countKnown() > 0 && c["restapi"] == nil }

// countKnown returns how many of Patroni's common dynamic settings are set.
func (c config) countKnown() (known int) {
	for _, name := range []string{"ttl", "loop_wait", "retry_timeout", "maximum_lag_on_failover", "synchronous_mode",
		"failsafe_mode", "standby_cluster", "postgresql", "pause"} {
		if _, ok := c[name]; ok {
			known++
		}
	}
	return known
}

// wordsForOn are the values that Patroni's parse_bool reads as true.
var wordsForOn = []string{"on", "true", "yes", "1"}

func (c config) isOn(name string) bool { return slices.Contains(wordsForOn, c.word(name)) }

// word returns a setting as one lower-case word, without quotes.
func (c config) word(name string) string {
	return strings.ToLower(strings.Trim(strings.TrimSpace(string(c[name])), `"`))
}

func (c config) isPaused() bool { return c.isOn("pause") }

// isSynchronous reports whether replication is synchronous: on, or quorum (from 4.0).
func (c config) isSynchronous() bool {
	return c.isOn("synchronous_mode") || c.word("synchronous_mode") == "quorum"
}

// synchronousMode returns Patroni's name of the mode: on, off or quorum.
func (c config) synchronousMode() string {
	if word := c.word("synchronous_mode"); word == "quorum" {
		return word
	}
	return onOff(c.isSynchronous())
}

// isStandby reports whether the scope follows a primary elsewhere. Patroni ignores a section that names no source.
func (c config) isStandby() bool {
	section := parseConfig(c["standby_cluster"])
	return slices.ContainsFunc([]string{"host", "port", "restore_command"}, func(name string) bool {
		return !slices.Contains([]string{"", `""`, "null", "0", "false"}, string(section[name]))
	})
}

// loopWait returns the pause between two rounds of an agent.
func (c config) loopWait() time.Duration { return c.seconds("loop_wait", 10) }

// ttl returns how long a registration exists without its agent.
func (c config) ttl() time.Duration { return c.seconds("ttl", 30) }

func (c config) seconds(name string, otherwise float64) time.Duration {
	s, err := strconv.ParseFloat(c.word(name), 64)
	if err != nil || s <= 0 {
		s = otherwise
	}
	return time.Duration(s * float64(time.Second))
}

// with returns a config with one setting changed, or removed if to is nil. All other settings keep their values and
// their order. A value that is no JSON object stays as it is.
func with(value []byte, setting string, to []byte) []byte {
	if parseConfig(value) == nil {
		return value
	}
	var settings []string
	add := func(name json.Token, value []byte) {
		quoted, _ := json.Marshal(name) // a string always marshals
		settings = append(settings, fmt.Sprintf("%s: %s", quoted, value))
	}
	d := json.NewDecoder(bytes.NewReader(value))
	for _, _ = d.Token(); d.More(); { // parseConfig has found no error
		var v json.RawMessage
		if name, _ := d.Token(); d.Decode(&v) == nil && name != setting {
			add(name, v)
		}
	}
	if to != nil {
		add(setting, to)
	}
	return []byte("{" + strings.Join(settings, ", ") + "}")
}

// tags are the tags of a node, which limit what it may do.
type tags map[string]any

// isOn reports whether a tag is on, in any spelling that YAML allows.
func (t tags) isOn(name string) bool {
	switch v := t[name].(type) {
	case bool:
		return v
	case float64:
		return v != 0
	case string:
		return slices.Contains(wordsForOn, strings.ToLower(v))
	}
	return false
}

// nostream reports whether the node gets its WAL from the archive alone.
func (t tags) nostream() bool { return t.isOn("nostream") }

// nofailover reports whether the node is never promoted.
func (t tags) nofailover() bool {
	if _, given := t["nofailover"]; given {
		return t.isOn("nofailover")
	}
	priority, given := t["failover_priority"].(float64)
	return given && priority <= 0
}

// replicatefrom returns the member from which the node streams instead of the leader, or "".
func (t tags) replicatefrom() string {
	name, _ := t["replicatefrom"].(string) // "" for anything else
	return name
}

// member is the value of members/<name>.
type member struct {
	ConnURL          string `json:"conn_url"`
	APIURL           string `json:"api_url"`
	State            string `json:"state"`
	Role             string `json:"role"`
	Version          string `json:"version"`
	Timeline         int64  `json:"timeline"`
	XlogLocation     int64  `json:"xlog_location"`
	ReplicationState string `json:"replication_state"`
	Tags             tags   `json:"tags"`
}

func (m member) isRunning() bool { return m.State == "running" || m.State == "streaming" }

// parseMember reads both forms: a JSON object, and the URL that old versions wrote. ok is false for any other value.
func parseMember(value []byte) (m member, ok bool) {
	if isPostgresURL(string(value)) {
		return member{ConnURL: string(value)}, true
	}
	if json.Unmarshal(value, &m) != nil {
		return member{}, false
	}
	return m, isPostgresURL(m.ConnURL) || baseOf(m.APIURL) != "" && m.State != ""
}

func isPostgresURL(s string) bool {
	return strings.HasPrefix(s, "postgres://") || strings.HasPrefix(s, "postgresql://")
}

// parseSystemID reads a PostgreSQL system identifier. It begins with the time of its creation in seconds, shifted left
// by 32 bits, so it has had 19 or 20 digits since 2001.
func parseSystemID(value []byte) (string, bool) {
	s := string(value)
	if n, err := strconv.ParseUint(s, 10, 64); err != nil || n < 1e18 || s[0] == '+' {
		return "", false
	}
	return s, true
}

// change is one entry of history: the end of a timeline.
type change struct {
	Timeline int64  // the one that ended
	LSN      uint64 // where it ended
	Time     string // when it ended, "" if unknown
	Leader   string // who led next, "" if unknown
}

// parseHistory reads [[timeline, lsn, reason, time, new leader], …]; the last
// two are optional.
func parseHistory(value []byte) ([]change, bool) {
	var rows [][]json.RawMessage
	if json.Unmarshal(value, &rows) != nil || rows == nil {
		return nil, false
	}
	changes := make([]change, len(rows))
	for i, row := range rows {
		if len(row) < 3 || json.Unmarshal(row[0], &changes[i].Timeline) != nil ||
			json.Unmarshal(row[1], &changes[i].LSN) != nil {
			return nil, false
		}
		if len(row) >= 4 {
			_ = json.Unmarshal(row[3], &changes[i].Time) // any other value is no time
		}
		if len(row) >= 5 && json.Unmarshal(row[4], &changes[i].Leader) != nil {
			return nil, false
		}
	}
	return changes, true
}

// lastPromotion returns the node that was promoted last, and its timeline.
func lastPromotion(changes []change) (last promotion) {
	for _, c := range changes {
		if c.Timeline+1 > last.Timeline {
			last = promotion{Timeline: c.Timeline + 1, Leader: c.Leader}
		}
	}
	return last
}

// endOf returns the LSN at which a timeline has ended, or 0 if the history does not have it.
func endOf(changes []change, timeline int64) uint64 {
	if i := slices.IndexFunc(changes, func(c change) bool { return c.Timeline == timeline }); i >= 0 {
		return changes[i].LSN
	}
	return 0
}

// replacedLeaders returns the nodes that were replaced as the leader at since or later.
func replacedLeaders(changes []change, since time.Time) (names []string) {
	for i := 1; i < len(changes); i++ {
		at, _ := time.Parse(time.RFC3339, changes[i].Time) // the zero time if this fails
		if !at.Before(since) {
			names = append(names, changes[i-1].Leader)
		}
	}
	return names
}

// syncState is the value of sync.
type syncState struct {
	Leader      string `json:"leader"`
	SyncStandby string `json:"sync_standby"` // names, joined by commas
}

func parseSync(value []byte) (s syncState, ok bool) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(value, &fields) != nil || fields == nil {
		return s, false
	}
	_, hasLeader := fields["leader"]
	return s, json.Unmarshal(value, &s) == nil && (hasLeader || len(fields) == 0)
}

// optime reads the position of the leader from status, {"optime": N, …}, or from optime/leader, which is the number
// alone. ok is false for neither.
func optime(value []byte) (lsn uint64, ok bool) {
	var s struct {
		Optime *uint64 `json:"optime"`
	}
	if json.Unmarshal(value, &s) == nil && s.Optime != nil {
		return *s.Optime, true
	}
	lsn, err := strconv.ParseUint(string(value), 10, 64)
	return lsn, err == nil
}

// formatLSN writes a WAL position as PostgreSQL does.
func formatLSN(lsn uint64) string { return fmt.Sprintf("%X/%X", lsn>>32, lsn&0xffffffff) }

// parseLSN reads what formatLSN writes. It returns 0 for any other text.
func parseLSN(text string) uint64 {
	var high, low uint32
	if _, err := fmt.Sscanf(text, "%X/%X", &high, &low); err != nil {
		return 0
	}
	return uint64(high)<<32 | uint64(low)
}
