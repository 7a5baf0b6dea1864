package patroni

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// settings are dynamic settings by name. The name of a setting in a group begins with that of the group:
// "postgresql.parameters.max_connections". Values in groups may be secrets, such as an archive_command, so they are
// replaced by a fingerprint.
type settings map[string]string

const fingerprint = "#" // no JSON value begins with it

// settings returns the settings by name, or nil without a config.
func (c config) settings() settings {
	if c == nil {
		return nil
	}
	all := settings{}
	all.add("", c)
	return all
}

func (s settings) add(under string, c config) {
	for name, value := range c {
		if group := parseConfig(value); group != nil {
			s.add(under+name+".", group)
			continue
		}
		var text bytes.Buffer
		if json.Compact(&text, value) != nil || text.String() == "null" { // to Patroni a null is not set
			continue
		}
		if under == "" {
			s[name] = text.String()
		} else {
			s[under+name] = fmt.Sprintf("%s%.4x", fingerprint, sha256.Sum256(text.Bytes()))
		}
	}
}

// changes names the settings in which now differs from s, with their values
// where those may be shown: what keeps agents from promoting comes first.
func (s settings) changes(now settings) []string {
	above := []string{"synchronous_mode", "pause"} // the later, the higher
	all := settings{}
	maps.Copy(all, s)
	maps.Copy(all, now)
	var changed []string
	for _, name := range slices.SortedFunc(maps.Keys(all), func(a, b string) int {
		return cmp.Or(cmp.Compare(slices.Index(above, b), slices.Index(above, a)), strings.Compare(a, b))
	}) {
		was, is := cmp.Or(s[name], "not set"), cmp.Or(now[name], "not set")
		switch {
		case was == is:
		case strings.HasPrefix(was, fingerprint) || strings.HasPrefix(is, fingerprint):
			changed = append(changed, name)
		default:
			changed = append(changed, fmt.Sprintf("%s %s (now %s)", name, was, is))
		}
	}
	return changed
}

// protectsMore reports whether s has a setting about slots or synchronous commits that other lacks.
func (s settings) protectsMore(other settings) bool {
	for name, value := range s {
		protects := strings.Contains(name, "slot") || strings.Contains(name, "synchronous")
		if protects && value != "false" && value != other[name] {
			return true
		}
	}
	return false
}

// settingsOf returns the settings in the value of a config key, without its hold.
func settingsOf(config []byte) settings { return parseConfig(withoutHold(config)).settings() }

// digestOf returns a digest of the settings in the value of a config key, or "" without one.
func digestOf(config []byte) string {
	if config == nil {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, settingsOf(config)))) // fmt sorts a map
}

// protectSlots returns a config with which Patroni drops no replication slot. Otherwise it drops every slot that its
// settings do not name.
func protectSlots(value []byte) []byte {
	var matchers []map[string]any
	_ = json.Unmarshal(parseConfig(value)["ignore_slots"], &matchers) // Patroni cannot use another value either
	for _, kind := range []string{"logical", "physical"} {
		if !slices.ContainsFunc(matchers, func(m map[string]any) bool { return len(m) == 1 && m["type"] == kind }) {
			matchers = append(matchers, map[string]any{"type": kind})
		}
	}
	all, _ := json.Marshal(matchers) // they come from JSON
	return with(value, "ignore_slots", all)
}

// protect returns a config that drops no slot, and has synchronous mode on if any of the versions has.
func protect(value []byte, versions []version) []byte {
	return protectSlots(protectCommits(value, versions))
}

// protectCommits returns a config that has synchronous mode on if any of the versions has.
func protectCommits(value []byte, versions []version) []byte {
	h, held := holdOf(value)
	if value = withoutHold(value); held && h.isOpen() { // the next hold must know that
		value = hold{Primaries: h.Primaries, Findings: h.Findings, Nodes: h.Nodes, Size: h.Size}.mark(value)
	}
	for _, v := range versions {
		other := parseConfig(withoutHold(v.config))
		if parseConfig(value).synchronousMode() == "off" && other.synchronousMode() != "off" {
			value = with(value, "synchronous_mode", other["synchronous_mode"])
		}
	}
	return value
}

// protectsSlots reports whether config is as protectSlots leaves it.
func protectsSlots(config []byte) bool {
	return maps.Equal(parseConfig(config).settings(), parseConfig(protectSlots(config)).settings())
}
