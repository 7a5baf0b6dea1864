package agents

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/message"
)

// Decision lists what a restore does with the keys of a backup.
type Decision struct {
	Edits      []Edit              // changes to the database file, in key order, without edits that have Keep set
	DropLeases []int64             // leases to remove from the file, ascending
	NewLeases  map[string]NewLease // the leases to which keys move, by key
	Kept       []Edit              // keys that agents deliberately keep, in key order
	Locks      Kept                // recognised locks that stay
	Removed    []Group             // removed leased keys, by prefix
	KeptLeased []Group             // leased keys that stay, by prefix, without Locks
	Refusals   []Refusal           // questions of agents; the restore must not change anything before they are answered
	Notes      []string            // hints for a person
	LongNote   string              // names the keys whose new leases last over ten minutes, or is ""
}

// Ghosts decides about every leased key of a backup. The first of these rules that applies to a key decides:
//
//   - The agents' edits, except for the removal of a recognised lock.
//   - Keys under a prefix of keep_leased or --keep-leased stay, with their leases. Keys under a prefix of --drop-leased
//     are removed. If several prefixes match, the longest one decides.
//   - The registrations of Kubernetes' API servers are removed.
//   - Locks and all other keys stay under a new lease, for the time that Options.Timing leaves them. Without any time
//     left, they are removed.
//
// A lease is removed if no key under it stays. Ghosts returns an error if options contradict each other or an agent
// fails.
func Ghosts(kv Reader, configured []Configured, opt Options) (Decision, error) {
	rules, err := opt.rules()
	if err != nil {
		return Decision{}, err
	}
	d := decider{Decision: Decision{NewLeases: map[string]NewLease{}, Locks: Kept{}}, opt: opt, rules: rules,
		keptLeases: map[int64]bool{}, removedLeases: map[int64]bool{}, replaced: map[int64]NewLease{},
		removed: newGrouping(), kept: newGrouping(), long: newGrouping()}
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
	for _, k := range d.timed {
		d.decideByTime(k, kv)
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
	opt   Options
	rules rules
	edits map[string]Edit // of the agents, by key

	timed                     []leasedKey        // keys for decideByTime, which needs all keptLeases
	keptLeases, removedLeases map[int64]bool     // leases that keys keep, and leases that keys lose
	replaced                  map[int64]NewLease // by the old lease
	removed, kept, long       *grouping          // long are the kept keys of Decision.LongNote
}

// decide applies the first rule of [Ghosts] that covers the key, or leaves the key to decideByTime.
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
		d.keep(k)
	case rule.drop:
		rule.used = true
		d.remove(k, rule.source)
	case d.opt.Timing.IsLegacy && (k.ttl >= legacySeconds || !leaseExists):
		k.reason = "as planned"
		d.keep(k)
	default:
		d.timed = append(d.timed, k)
	}
}

// applyEdit records what an agent's edit means for the key's lease. A key with a new value stays, but has no lease.
func (d *decider) applyEdit(k leasedKey, edit Edit, rule *rule) {
	k.agent, k.group, k.reason = edit.Agent, edit.Group, edit.Reason
	if edit.Keep {
		d.keep(k)
		return
	}
	_, isLock := LockName(k.kv)
	isDropped := slices.ContainsFunc(d.opt.DropLeased, func(p string) bool { return strings.HasPrefix(edit.Key, p) })
	if edit.Value == nil && isLock && !isDropped && d.opt.Timing.lockSeconds(k.ttl) > 0 {
		d.timed = append(d.timed, k)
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

// decideByTime decides about a lock, or about a key that no agent and no prefix covers.
//
// A key whose lease stays for another key keeps that lease. Its owner can renew the lease, and would not notice that
// the key has expired.
func (d *decider) decideByTime(k leasedKey, leases LeaseTable) {
	key := string(k.kv.Key)
	name, isLock := LockName(k.kv)
	seconds := d.opt.Timing.keySeconds(leases, k.kv.Lease)
	if isLock {
		seconds = d.opt.Timing.lockSeconds(k.ttl)
	}
	switch {
	case !isLock && (d.opt.Timing.IsLegacy || isAPIServer(key)):
		d.remove(k, "leased; its owner registers anew if it still lives")
	case isLock && seconds <= 0:
		d.remove(k, "no holder can rely on this lock")
	case seconds <= 0:
		d.remove(k, "the TTL has passed")
	case isLock && d.keptLeases[k.kv.Lease]:
		d.Locks[key] = LockKey{Name: name, Seconds: lockTTL(k.ttl)}
	case isLock:
		lease := NewLease{ID: KeptLockLease(k.kv), TTL: max(seconds, minLeaseTTL)}
		d.Locks[key], d.NewLeases[key] = LockKey{Name: name, Seconds: lease.TTL}, lease
		d.removedLeases[k.kv.Lease] = true // its holder learns from the end of the lease that it has lost the lock
	case d.keptLeases[k.kv.Lease]:
		k.reason = "the lease stays for other keys"
		d.keep(k)
	default:
		d.keepExpiring(k, seconds)
	}
}

// isAPIServer reports whether a leased key is the registration of a Kubernetes API server, under any prefix.
func isAPIServer(key string) bool {
	return strings.Contains(key, "/masterleases/") || strings.Contains(key, "/peerserverleases/")
}

// keep keeps a key with its lease.
func (d *decider) keep(k leasedKey) {
	d.keptLeases[k.kv.Lease] = true
	d.kept.add(k)
}

// remove removes a key that no agent owns.
func (d *decider) remove(k leasedKey, reason string) {
	key := string(k.kv.Key)
	k.reason = reason
	d.removedLeases[k.kv.Lease] = true
	d.Edits = append(d.Edits, Edit{Key: key, Reason: reason, Group: Directory(key)})
	d.removed.add(k)
}

// summarize returns the decision in its final order.
func (d *decider) summarize() Decision {
	d.Edits = slices.DeleteFunc(d.Edits, func(e Edit) bool {
		_, isKeptLock := d.Locks[e.Key]
		return isKeptLock
	})
	slices.Sort(d.DropLeases)
	slices.SortStableFunc(d.Edits, compareKeys)
	slices.SortStableFunc(d.Kept, compareKeys)
	d.Removed, d.KeptLeased, d.LongNote = d.removed.summary(), d.kept.summary(), d.describeLong()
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
			r.What, r.Risk, r.Flag = message.SafeLine(r.What), message.SafeLine(r.Risk), message.SafeLine(r.Flag)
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
