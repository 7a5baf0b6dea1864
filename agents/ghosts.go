package agents

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/text/safetext"
)

// AskTTL is a granted TTL in seconds. [Ghosts] asks the operator about leased keys without an agent whose TTL is at
// least AskTTL, because such long leases can belong to data and not to a registration.
const AskTTL = 3600

// Decision lists what a restore does with the keys of a backup.
type Decision struct {
	Edits      []Edit    // changes to the database file, in key order, without edits that have Keep set
	DropLeases []int64   // leases to remove from the file, ascending
	Kept       []Edit    // keys that agents deliberately keep, in key order
	Removed    []Group   // removed leased keys, by prefix
	KeptLeased []Group   // leased keys that stay, by prefix
	Refusals   []Refusal // questions for the operator; the restore must not change anything before they are answered
	Notes      []string  // hints for a person
}

// Ghosts decides about every leased key of a backup. The first of these rules that applies to a key decides:
//
//   - The agents' edits.
//   - Keys under a prefix of keep_leased or --keep-leased stay, with their leases. Keys under a prefix of --drop-leased
//     are removed. If several prefixes match, the longest one decides.
//   - Keys whose granted TTL is below [AskTTL] are removed.
//   - All other keys are questions in Decision.Refusals.
//
// A lease is removed if no key under it stays. Ghosts returns an error if options contradict each other or an agent
// fails.
func Ghosts(kv Reader, configured []Configured, opt Options) (Decision, error) {
	rules, err := opt.rules()
	if err != nil {
		return Decision{}, err
	}
	d := decider{rules: rules, keptLeases: map[int64]bool{}, removedLeases: map[int64]bool{},
		removed: newGrouping(), kept: newGrouping(), open: newGrouping()}
	if d.edits, err = d.collectEdits(kv, configured, opt); err != nil {
		return Decision{}, err
	}
	for _, e := range d.Kept { // includes keys without a lease, which the loop below skips
		if r := rules.match(e.Key); r.keep && len(r.prefix) > len(e.Group) {
			r.used = true
		}
	}
	for k := range kv.Keys("") {
		if k.Lease != 0 {
			ttl, leaseExists := kv.Lease(k.Lease)
			d.decide(leasedKey{kv: k, ttl: ttl}, leaseExists)
		}
	}
	for id := range d.removedLeases {
		if _, exists := kv.Lease(id); exists && !d.keptLeases[id] {
			d.DropLeases = append(d.DropLeases, id)
		}
	}
	return d.summarize(), nil
}

// decider decides about one leased key after the other.
type decider struct {
	Decision
	rules rules
	edits map[string]Edit // of the agents, by key

	keptLeases, removedLeases map[int64]bool // leases of keys that stay, and of keys that do not
	removed, kept, open       *grouping      // open are the keys about which the operator decides
	shortLived                []string       // keys that are removed only because of their short TTL
}

// decide applies the first rule of [Ghosts] that covers the key.
func (d *decider) decide(k leasedKey, leaseExists bool) {
	key := string(k.kv.Key)
	rule := d.rules.match(key)
	edit, edited := d.edits[key]
	switch {
	case edited:
		d.applyEdit(k, edit, rule)
	case rule.keep:
		rule.used = true
		k.group, k.reason = rule.prefix, rule.source
		d.keptLeases[k.kv.Lease] = true
		d.kept.add(k)
	case rule.drop:
		rule.used = true
		d.remove(k, rule.source)
	case leaseExists && k.ttl < AskTTL:
		d.shortLived = append(d.shortLived, key)
		d.remove(k, "leased; its owner registers anew if it still lives")
	default:
		d.keptLeases[k.kv.Lease] = true
		d.open.add(k)
	}
}

// applyEdit records what an agent's edit means for the key's lease. A key with a new value stays, but has no lease.
func (d *decider) applyEdit(k leasedKey, edit Edit, rule *rule) {
	k.agent, k.group, k.reason = edit.Agent, edit.Group, edit.Reason
	if edit.Keep {
		d.keptLeases[k.kv.Lease] = true
		d.kept.add(k)
		return
	}
	d.removedLeases[k.kv.Lease] = true
	if edit.Value == nil {
		d.removed.add(k)
	}
	if rule.keep {
		rule.used = true
		d.note("%s covers keys of %s: those are registrations and are removed all the same", rule.source, edit.Agent)
	}
}

// remove removes a key that no agent owns.
func (d *decider) remove(k leasedKey, reason string) {
	key := string(k.kv.Key)
	k.reason = reason
	d.removedLeases[k.kv.Lease] = true
	d.Edits = append(d.Edits, Edit{Key: key, Reason: reason, Group: Directory(key)})
	d.removed.add(k)
}

// summarize returns the decision in its final order, with the questions for the operator.
func (d *decider) summarize() Decision {
	slices.Sort(d.DropLeases)
	slices.SortStableFunc(d.Edits, compareKeys)
	slices.SortStableFunc(d.Kept, compareKeys)
	d.Removed, d.KeptLeased = d.removed.summary(), d.kept.summary()
	for _, g := range d.open.groups() {
		d.Refusals = append(d.Refusals, g.question(d.shortLived))
	}
	for _, r := range d.rules {
		if r.flag && !r.used {
			d.note("%s matches no leased key that is open to decide", r.source)
		}
	}
	return d.Decision
}

// collectEdits adds the edits and refusals of all agents to d. It returns the edits by key.
func (d *Decision) collectEdits(kv Reader, configured []Configured, opt Options) (map[string]Edit, error) {
	byKey := map[string]Edit{}
	for _, c := range configured {
		own := opt
		if b, ok := opt.Baselines[c.Name]; ok {
			own.Baseline = &b
		}
		edits, err := c.Agent.Edits(kv, own)
		refusals, err := SplitRefusals(err)
		if err != nil {
			return nil, fmt.Errorf("decide about the keys of agent %s: %w", c.Name, err)
		}
		for _, r := range refusals { // they name keys
			r.What, r.Risk, r.Flag = safetext.Line(r.What), safetext.Line(r.Risk), safetext.Line(r.Flag)
			d.Refusals = append(d.Refusals, r)
		}
		for _, e := range edits {
			e.Agent = c.Name
			if e.Group == "" {
				e.Group = Directory(e.Key)
			}
			if other, exists := byKey[e.Key]; exists {
				if !e.sameEffect(other) {
					return nil, fmt.Errorf("agents %s and %s decide differently about key %s: "+
						"configure prefixes that do not overlap", other.Agent, e.Agent, e.Key)
				}
				continue
			}
			byKey[e.Key] = e
			if e.Keep {
				d.Kept = append(d.Kept, e)
			} else {
				d.Edits = append(d.Edits, e)
			}
		}
	}
	return byKey, nil
}

// sameEffect reports whether two edits of one key change it in the same way.
func (e Edit) sameEffect(o Edit) bool {
	return e.Keep == o.Keep && (e.Value == nil) == (o.Value == nil) && bytes.Equal(e.Value, o.Value)
}

// note adds a hint, unless d already has it.
func (d *Decision) note(format string, args ...any) {
	n := fmt.Sprintf(format, args...)
	if !slices.Contains(d.Notes, n) {
		d.Notes = append(d.Notes, n)
	}
}

func compareKeys(a, b Edit) int { return strings.Compare(a.Key, b.Key) }

// union returns the strings of a and b, sorted and without duplicates.
func union(a, b []string) []string {
	set := map[string]bool{}
	for _, s := range slices.Concat(a, b) {
		set[s] = true
	}
	return slices.Sorted(maps.Keys(set))
}
