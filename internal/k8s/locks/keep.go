package locks

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
)

const (
	// margin is the part of a downtime that does not count, in seconds. A leader without a quorum still renews leases
	// for about two seconds, and clients notice the end of a lease up to a second late.
	margin = 5
	// endedTTL is the TTL that a state has for a lease which has ended since, or whose TTL was not captured.
	endedTTL = 1
	// assumedTTL replaces endedTTL, because the lock may have a successor. It is the default of etcd's sessions.
	assumedTTL = 60
	// assumedElection replaces an unknown election timeout. It is the longest that common installers set.
	assumedElection = 5 * time.Second
)

// A Key is the key of a lock that stays.
type Key struct {
	Name    string // of the lock
	Lease   int64  // the new lease, or 0 if the key keeps its lease
	Seconds int64  // the TTL of that lease
}

// Kept are the keys of locks that stay, by key.
type Kept map[string]Key

// Keep returns the locks among the keys that d removes, if their holders may still rely on them. downtime is for how
// many seconds the cluster is proven to have been down. Keys under the prefixes in drop do not stay.
func Keep(kv agents.Reader, d agents.Decision, drop []string, downtime int64) Kept {
	edits := make(map[string]agents.Edit, len(d.Edits))
	for _, e := range d.Edits {
		edits[e.Key] = e
	}
	var removed []*mvccpb.KeyValue
	staying := map[int64]bool{} // leases
	for k := range kv.Keys("") {
		isDropped := func(prefix string) bool { return strings.HasPrefix(string(k.Key), prefix) }
		if e, edited := edits[string(k.Key)]; !edited {
			staying[k.Lease] = true
		} else if _, isLock := Name(k); isLock && e.Value == nil && !slices.ContainsFunc(drop, isDropped) {
			removed = append(removed, k)
		}
	}
	kept := Kept{}
	for _, k := range removed {
		ttl, _ := kv.Lease(k.Lease)
		if ttl <= endedTTL {
			ttl = assumedTTL
		}
		name, holder := parse(k)
		switch left := ttl - max(0, downtime-margin); {
		case left <= 0:
		case staying[k.Lease]: // the holder can renew its lease, and would not notice that the key has expired
			kept[string(k.Key)] = Key{Name: name, Seconds: ttl}
		default:
			kept[string(k.Key)] = Key{Name: name, Lease: holder ^ keptMask, Seconds: max(left, endedTTL+1)}
		}
	}
	return kept
}

// Hide returns a reader without the kept keys.
func (kept Kept) Hide(kv agents.Reader) agents.Reader { return hiding{kv, kept} }

type hiding struct {
	agents.Reader
	kept Kept
}

func (h hiding) Keys(prefix string) iter.Seq[*mvccpb.KeyValue] {
	return func(yield func(*mvccpb.KeyValue) bool) {
		for k := range h.Reader.Keys(prefix) {
			if _, hidden := h.kept[string(k.Key)]; !hidden && !yield(k) {
				return
			}
		}
	}
}

// A Wait is what a plan stores about the locks that stay.
type Wait struct {
	DowntimeSeconds int64    `json:"downtime_seconds"` // proven when the plan was made
	Seconds         int64    `json:"seconds"`          // from the start of etcd until the last lock is free
	Count           int      `json:"count"`            // of locks
	Names           []string `json:"names"`            // of those with the longest wait, at most maxNames
}

const maxNames = 3

// Wait summarizes the kept keys. It returns nil if there are none.
func (kept Kept) Wait(downtime int64) *Wait {
	if len(kept) == 0 {
		return nil
	}
	seconds := map[string]int64{}
	var names []string
	for _, k := range kept {
		if seconds[k.Name] == 0 {
			names = append(names, k.Name)
		}
		seconds[k.Name] = max(seconds[k.Name], k.Seconds)
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(seconds[b], seconds[a]), cmp.Compare(a, b)) })
	return &Wait{DowntimeSeconds: downtime, Seconds: seconds[names[0]], Count: len(names),
		Names: names[:min(len(names), maxNames)]}
}

// Downtime returns for how many seconds a cluster with so many voters is proven to have been down. stopped has an entry
// for each member whose stop is proven: the seconds since then. election is the election timeout, or 0 if unknown.
func Downtime(voters int, stopped []int64, election time.Duration) int64 {
	if quorum := voters/2 + 1; len(stopped) == 0 || voters-len(stopped) >= quorum {
		return 0
	}
	if len(stopped) >= voters {
		return slices.Min(stopped)
	}
	// The leader may have outlived its quorum by two election timeouts. The margin covers those of etcd's default.
	outlived := 2 * max(0, cmp.Or(election, assumedElection)-time.Second)
	return max(0, slices.Min(stopped)-int64(math.Ceil(outlived.Seconds())))
}
