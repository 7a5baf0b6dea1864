package agents

import "go.etcd.io/etcd/api/v3/mvccpb"

// LeaseTable has the leases of a database. Every [Reader] is one.
type LeaseTable interface {
	// Lease returns the granted TTL of a lease in seconds. ok is false if the table lacks the lease.
	Lease(id int64) (ttl int64, ok bool)
}

// A checkpointTable is a [LeaseTable] that knows etcd's checkpoints.
type checkpointTable interface {
	// RemainingTTL returns the seconds that a lease had left at its last checkpoint. ok is false without a checkpoint.
	RemainingTTL(id int64) (seconds int64, ok bool)
}

// A DataRule tells the leased keys that are data from those that their owners write again. The zero value knows no
// agents and no prefixes.
type DataRule struct {
	rules  rules
	timing Timing
	owned  map[string]bool // the keys that agents remove or replace
}

// NewDataRule returns the rule of a restore with these agents and options, for the keys of some states. It skips
// agents and prefixes that have an error, which [Ghosts] reports.
func NewDataRule(configured []Configured, opt Options, states ...Reader) DataRule {
	r := DataRule{timing: opt.Timing, owned: map[string]bool{}}
	r.rules, _ = opt.rules()
	for _, kv := range states {
		for _, c := range configured {
			edits, _ := c.Agent.Edits(kv, opt) // a question does not change whose keys they are
			for _, e := range edits {
				if !e.Keep {
					r.owned[e.Key] = true
				}
			}
		}
	}
	return r
}

// IsData reports whether a leased key is data, so that its loss counts. Data are the keys below a prefix of
// keep_leased, and those with a TTL above ten minutes, except for locks and the keys of agents and of --drop-leased.
func (r DataRule) IsData(key string, lease int64, leases LeaseTable) bool {
	rule := r.rules.match(key)
	switch {
	case r.owned[key], rule.drop:
		return false
	case rule.keep:
		return true
	}
	if ttl, _ := leases.Lease(lease); ttl <= holderSeconds {
		return false
	}
	_, isLock := LockName(&mvccpb.KeyValue{Key: []byte(key), Lease: lease})
	return !isLock && !isAPIServer(key)
}

// KeepsLease reports whether a restore leaves a key of data under its own lease. Other data gets a new lease.
func (r DataRule) KeepsLease(key string) bool { return r.rules.match(key).keep }

// HasExpired reports whether the restore removes a key of data from its source, because the key has no time left.
func (r DataRule) HasExpired(key string, lease int64, leases LeaseTable) bool {
	return !r.KeepsLease(key) && r.timing.keySeconds(leases, lease) <= 0
}
