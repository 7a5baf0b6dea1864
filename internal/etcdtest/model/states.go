// Package model is a small world of members, stores and a person, without any server. It knows which writes were
// acknowledged, derives the facts of a diagnosis, and applies each remedy.
//
// Every world has the same past. A cluster takes batch 1 of the writes. If a member is [Back] or [Replaced], a recorded
// restore then replaces that cluster. The old store has a backup of this moment. Disks from an earlier time end after
// batch 2, stale ones after batch 3, and a current store also has the batches 4 and 5. Then all members stop, each gets
// the disk of its value, and those that run are started, the empty ones first. Each cluster that has a quorum takes one
// more batch. After the repair, [Play.Continue] lets a store return, takes a backup, or begins a second outage.
//
// TestStates in e2e/hosts builds such worlds on real members, and compares them with the model.
package model

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// A Value is the state of one voter.
type Value string

// The values.
const (
	Serving  Value = "serves"        // it runs with every write; it serves if it finds a quorum
	Current  Value = "current"       // it is stopped with every write
	Stale    Value = "stale"         // it has stopped before the last writes
	Lagging  Value = "stale running" // the same, and it runs
	Earlier  Value = "earlier time"  // its disk was reverted to a snapshot of its machine
	Replaced Value = "old history"   // its disk is from before the restore
	Wiped    Value = "wiped"
	Empty    Value = "running empty"
	Damaged  Value = "damaged" // its database; the raft log has every write
	Blocked  Value = "blocked" // its disk is full, and has every write
	Gone     Value = "gone"
	Back     Value = "back"    // the restore has given it up, and it runs on its old disk
	Refusing Value = "refuses" // like Serving, but requorum does not trust its certificate

	Deposed    Value = "deposed"       // it has stopped as a leader, with a last entry that a later term has overruled
	Hidden     Value = "hidden"        // like Refusing, but it can be asked on its own host
	Dying      Value = "dies"          // like Current, but its etcd ends at each start, and names the data
	DyingMuted Value = "dies silently" // the same, without any output
)

// Values are those that can be built on real members.
var Values = []Value{Serving, Current, Stale, Lagging, Earlier, Replaced, Wiped, Empty, Damaged, Blocked, Gone, Back,
	Refusing}

// AllValues also have those that only the model plays.
var AllValues = append(slices.Clone(Values), Deposed, Hidden, Dying, DyingMuted)

// A Store is the state of the stores.
type Store string

// The states of the stores.
const (
	StoreCurrent   Store = "current"
	StoreOld       Store = "old"
	StoreAway      Store = "away"
	StoreUnmounted Store = "not mounted"
	StoreNone      Store = "none"            // there is no configuration
	StoreQueued    Store = "away with queue" // the queue on this machine has the last writes
)

// Stores are all states of the stores.
var Stores = []Store{StoreCurrent, StoreOld, StoreAway, StoreUnmounted, StoreNone, StoreQueued}

// A State is a cluster in which a repair begins. Its members are named h1, h2 and so on.
type State struct {
	Members []Value
	Store   Store
	// Second is what a second store has, which is away; or "". Both it and Store are then [StoreCurrent] or [StoreOld].
	Second Store
}

func (s State) String() string {
	var values []string
	for _, v := range s.Members {
		values = append(values, string(v))
	}

	text := fmt.Sprintf("%s; store %s", strings.Join(values, ", "), s.Store)
	if s.Second != "" {
		text += fmt.Sprintf("; a second store is %s and away", s.Second)
	}
	return text
}

func (s State) names() (all []string) {
	for i := range s.Members {
		all = append(all, fmt.Sprint("h", i+1))
	}
	return all
}

// Restored returns the members on which the restore of the past has built its cluster, or nil if there was no restore.
func (s State) Restored() (names []string) {
	if s.count(Back, Replaced) == 0 {
		return nil
	}
	for i, name := range s.names() {
		if s.Members[i] != Back || s.count(Back) == len(s.Members) {
			names = append(names, name)
		}
	}
	return names
}

func (s State) count(values ...Value) (n int) {
	for _, v := range s.Members {
		if slices.Contains(values, v) {
			n++
		}
	}
	return n
}

// Enumerate returns every state of so many voters, up to the order of the members.
func Enumerate(voters int, values []Value) (states []State) {
	var extend func(members []Value, from int)
	extend = func(members []Value, from int) {
		if len(members) == voters {
			for _, store := range Stores {
				states = append(states, State{Members: slices.Clone(members), Store: store})
			}
			return
		}
		for i := from; i < len(values); i++ {
			extend(append(members, values[i]), i)
		}
	}
	extend(nil, 0)
	return states
}

// Draw returns a random state of so many voters.
func Draw(random *rand.Rand, voters int, values []Value) State {
	s := State{Store: Stores[random.IntN(len(Stores))]}
	for range voters {
		s.Members = append(s.Members, values[random.IntN(len(values))])
	}
	return s
}
