package patroni

import (
	"maps"
	"slices"

	"github.com/requorum/requorum/agents"
)

// A slotCensus lists the nodes whose disks showed no replication slot before etcd opened, by their URLs. A base backup
// has no slots, so after its restore ignore_slots has nothing to protect from outdated settings.
type slotCensus struct {
	WithData []string `json:"with_data,omitempty"`
	Empty    []string `json:"empty,omitempty"` // they have no database either
}

// findSlotless returns the census of disks, which are in the order of answers.
func findSlotless(answers []answer, disks []agents.PatroniNode) (c slotCensus) {
	for i, w := range answers {
		switch {
		case !disks[i].Slotless:
		case disks[i].SystemID != "":
			c.WithData = append(c.WithData, w.base)
		default:
			c.Empty = append(c.Empty, w.base)
		}
	}
	return c
}

// mayHaveSlots reports whether any node may have a replication slot. An empty node may have one on a volume that is not
// mounted. Like a node without an address, it counts unless the missing nodes are given up.
func (b baseline) mayHaveSlots(areMissingGivenUp bool) bool {
	hasMissing := len(b.Slotless.Empty)+len(b.Unasked) > 0
	if len(b.Slotless.WithData) == 0 || (hasMissing && !areMissingGivenUp) {
		return true
	}

	return slices.ContainsFunc(b.Asked, func(url string) bool {
		return !slices.Contains(b.Slotless.WithData, url) && !slices.Contains(b.Slotless.Empty, url)
	})
}

// mayHaveUnnamedSlot reports whether a node may have a replication slot that belongs to no member, and that the
// settings on its disk do not name. Only such a slot can depend on an edit that no node has saved.
func (b baseline) mayHaveUnnamedSlot(d disk) bool {
	if d.node.Slots == nil {
		return !d.node.Slotless
	}

	named := slotsIn(parseConfig(d.node.Config))
	for _, member := range slices.AppendSeq(slices.Clone(b.Unasked), maps.Values(b.Names)) {
		named = append(named, slotName(member))
	}
	for slot := range d.node.Slots {
		if !slices.Contains(named, slot) {
			return true
		}
	}
	return false
}

// isRestoredOnOneNode reports whether one node has a base backup, and all others are empty.
func (b baseline) isRestoredOnOneNode() bool { return b.Slotless.hasOneDatabase(len(b.Asked)) }

func (c slotCensus) hasOneDatabase(nodes int) bool {
	return len(c.WithData) == 1 && nodes > 1 && len(c.Empty) == nodes-1
}

// mustKeepSlots reports whether ignore_slots must outlast the hold: the leader may have had newer settings than the
// plan saw, and there may be a slot that only these name.
func (r *release) mustKeepSlots(h hold, leader contender) bool {
	mayBeOutdated := r.done.KeysInDoubt || !slices.Contains(r.read, leader.URL)
	mayHaveSlots := r.base.mayHaveSlots(h.Accepted) || !slices.Contains(r.base.Slotless.WithData, leader.URL)
	return mayBeOutdated && mayHaveSlots
}
