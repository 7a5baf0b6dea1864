package agents

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/message"
)

// holderSeconds is the longest TTL that is usual for a lock or a registration. It limits how long a key stays only
// because it may be a lock whose holder has renewed it.
const holderSeconds = 600

// Timing is what a restore knows about the time since its state. With the zero value, keys stay for their whole TTL.
type Timing struct {
	AgeSeconds      int64 `json:"age_seconds"`      // of the state
	DowntimeSeconds int64 `json:"downtime_seconds"` // in which no client can have renewed a lease
	// CheckpointAgeSeconds is the age of the source's table of leases, which a past state does not rewind. If it is nil,
	// the checkpoints in that table are ignored.
	CheckpointAgeSeconds *int64 `json:"checkpoint_age_seconds,omitempty"`
	// IsEarlier means that the operator has chosen an earlier state, whose expired keys must not return.
	IsEarlier bool `json:"earlier,omitempty"`
	// IsCopy means that no client relies on the locks of the new cluster, as in a drill.
	IsCopy bool `json:"copy,omitempty"`
	// IsLegacy selects the rule of the plans that have no Timing. Keys with a TTL below an hour are removed unless they
	// are locks, and the other keys keep their leases.
	IsLegacy bool `json:"-"`
}

// TimingAt returns the timing of a state and of its table of leases, from the times at which they were written. A zero
// time is unknown, and gives no age.
func TimingAt(now, state, leases time.Time) Timing {
	age := func(written time.Time) int64 {
		if written.IsZero() {
			return 0
		}
		return max(0, int64(now.Sub(written).Seconds()))
	}
	return Timing{AgeSeconds: age(state), CheckpointAgeSeconds: new(age(leases))}
}

// legacySeconds is the TTL from which a key keeps its lease under [Timing].IsLegacy.
const legacySeconds = 3600

// lockSeconds returns how long a recognised lock stays. The key is removed unless the result is positive.
func (t Timing) lockSeconds(ttl int64) int64 {
	if t.IsCopy {
		return 0
	}
	return remainingLockTime(lockTTL(ttl), t.DowntimeSeconds)
}

// keySeconds is lockSeconds for any other key. Such a key is either data that expires, or a lock whose holder has
// renewed the lease until the outage. The database does not show which, so the longer time counts. A checkpoint
// shortens only the time as data, because a holder can have renewed the lease after it.
func (t Timing) keySeconds(leases LeaseTable, id int64) int64 {
	var asData int64
	ttl, _ := leases.Lease(id)
	if ttl > endedLeaseTTL {
		asData = ttl - t.AgeSeconds
	}
	if table, ok := leases.(checkpointTable); ok && t.CheckpointAgeSeconds != nil {
		if remaining, exists := table.RemainingTTL(id); exists {
			asData = min(asData, remaining-*t.CheckpointAgeSeconds)
		}
	}
	if t.IsEarlier || t.IsCopy {
		return asData
	}
	return max(asData, remainingLockTime(min(lockTTL(ttl), holderSeconds), t.DowntimeSeconds))
}

// NewLease is a lease that a restore creates. No client knows it, so it ends after its TTL.
type NewLease struct {
	ID  int64
	TTL int64 // in seconds
}

// leasePrefix returns the upper half of the IDs of a run's new leases. Long leases have their own prefix, by which the
// operator can revoke them.
func leasePrefix(run string, isLong bool) int64 {
	sum := sha256.Sum256([]byte(run))
	prefix := int64(binary.BigEndian.Uint32(sum[:]) >> 2 << 1)
	if isLong {
		prefix++
	}
	return prefix
}

// keepExpiring keeps a key under a new lease. Keys share a new lease only if they shared the old one, because clients
// may revoke the lease of a key.
func (d *decider) keepExpiring(k leasedKey, seconds int64) {
	lease, exists := d.replaced[k.kv.Lease]
	if !exists {
		id := leasePrefix(d.opt.Run, seconds > holderSeconds)<<32 | int64(len(d.replaced)+1)
		lease = NewLease{ID: id, TTL: max(seconds, minLeaseTTL)}
		d.replaced[k.kv.Lease] = lease
	}
	d.NewLeases[string(k.kv.Key)] = lease
	d.removedLeases[k.kv.Lease] = true

	k.ttl, k.reason = lease.TTL, "under a new lease, until the rest of the TTL has passed"
	d.kept.add(k)
	if lease.TTL > holderSeconds {
		d.long.add(k)
	}
}

// describeLong names the keys that stay under a new lease for over ten minutes, the longest first, or returns "".
func (d *decider) describeLong() string {
	groups := d.long.groups()
	if len(groups) == 0 {
		return ""
	}
	slices.SortStableFunc(groups, func(a, b *group) int { return cmp.Compare(b.TTLMax, a.TTLMax) })

	const maxNames = 5
	var names []string
	for _, g := range groups[:min(len(groups), maxNames)] {
		name := fmt.Sprintf("%d below %s", g.Count, message.QuoteCommand(g.Prefix))
		if g.Count == 1 {
			name = message.QuoteCommand(string(g.first[0].kv.Key))
		}
		names = append(names, name+" for up to "+formatTTL(g.TTLMax))
	}
	if more := len(groups) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and those of %d more directories", more))
	}
	return fmt.Sprintf("keys stay under leases that their owners cannot renew: %s; `etcdctl del KEY` frees one, and "+
		"`etcdctl lease list | grep ^%08x | xargs -n1 etcdctl lease revoke` frees all",
		strings.Join(names, ", "), leasePrefix(d.opt.Run, true))
}

// formatTTL formats a TTL in seconds for a person.
func formatTTL(ttl int64) string {
	const maxDuration = int64(1<<63-1) / int64(time.Second)
	if ttl > maxDuration {
		return fmt.Sprintf("%d seconds", ttl)
	}
	return (time.Duration(ttl) * time.Second).String()
}
