package catalog

import "time"

// RestoreRaise is the least amount by which a restore raises the revision of its source.
const RestoreRaise = 1_000_000_000

// A Sight is what a restore knew of the stores, if it could not see them all. The zero value stands for a restore of
// which no store has a record.
type Sight struct {
	Unseen  []string         `json:"unseen,omitempty"`  // the stores that did not answer, or were empty
	Empty   []string         `json:"empty,omitempty"`   // those of them that can be mount points without their disks
	Reached map[string]int64 `json:"reached,omitempty"` // by line: the last revision that the other stores could restore
	Source  int64            `json:"source,omitempty"`  // the revision that was restored
	Served  time.Time        `json:"served,omitzero"`   // the time of the plan, if the old cluster served then
}
