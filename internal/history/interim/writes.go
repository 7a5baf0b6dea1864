package interim

import (
	"time"

	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/storage/catalog"
)

// This file decides whether the old cluster has writes that a plan has not seen. All of its members are stopped.

// A Plan is what a run knew of the old cluster when it was planned.
type Plan struct {
	Disks      map[string]lineage.Log // by the name of the member
	Revision   int64                  // the highest one of the source and of these disks
	SourceTime time.Time
	Voters     int

	IsCopy    bool // the source is of another cluster, whose stores show nothing about these members
	IsResumed bool // the run was interrupted, and the stores were checked when it was resumed
}

// Stored is what the stores list now, and did not list for the plan.
type Stored struct {
	Backups    []catalog.Snapshot
	StreamEnds []int64  // the last revision of each stream of captured changes that is new or has grown
	Silent     []string // the stores that do not answer
}

// A Place is where new writes were found.
type Place string

const (
	InLog      Place = "raft log"
	InDatabase Place = "database"
	InBackup   Place = "backup"
	InCapture  Place = "capture"
)

// A Witness shows writes that the plan has not seen.
type Witness struct {
	Place    Place
	Name     string // of the member or the backup
	Revision int64  // that it has at least
}

// Writes is the result of [FindWrites]. The zero value means that there are no new writes.
type Writes struct {
	Witness *Witness // new writes were found
	Doubt   *Doubt   // no new writes were found, but they cannot be excluded
}

// A Doubt means that too few disks are as the plan saw them.
type Doubt struct {
	Unchanged    []lineage.Disk
	SilentStores []string
}

// FindWrites compares the disks, ranked as by [lineage.Rank], with a plan. It calls listStores only if the disks do not
// decide, and returns its error.
func FindWrites(plan Plan, disks []lineage.Disk, listStores func() (Stored, error)) (Writes, error) {
	var unchanged []lineage.Disk
	for _, d := range disks {
		switch {
		case plan.hasNewLogEntry(d):
			return Writes{Witness: &Witness{InLog, d.Name, d.Revision}}, nil
		case plan.hasNewDatabase(d):
			return Writes{Witness: &Witness{InDatabase, d.Name, d.Revision}}, nil
		case plan.isUnchanged(d):
			unchanged = append(unchanged, d)
		}
	}

	// An acknowledged write is in the logs of a majority. There was no such write if every majority includes a member
	// whose disk is unchanged and fully readable.
	coversEveryMajority := lineage.DescribeGap(unchanged, plan.Voters) == ""
	if coversEveryMajority || plan.IsCopy {
		return Writes{}, nil
	}
	if plan.IsResumed {
		return Writes{Doubt: &Doubt{Unchanged: unchanged}}, nil
	}

	// The stores can show new writes, but cannot exclude them.
	stored, err := listStores()
	if err != nil {
		return Writes{}, err
	}
	witness := plan.findInStores(stored)
	if witness != nil {
		return Writes{Witness: witness}, nil
	}

	return Writes{Doubt: &Doubt{Unchanged: unchanged, SilentStores: stored.Silent}}, nil
}

// hasNewLogEntry reports whether the last change of keys, users or roles in a raft log differs from what the plan saw.
// A log without any such change shows nothing new.
func (p Plan) hasNewLogEntry(d lineage.Disk) bool {
	if d.Log.Change == 0 {
		return false
	}

	seen := p.Disks[d.Name]
	hasOtherChecksum := seen.ChangeSum != 0 && d.Log.ChangeSum != seen.ChangeSum
	return d.Log.Change != seen.Change || hasOtherChecksum
}

// hasNewDatabase reports whether a database shows writes that its raft log does not show.
func (p Plan) hasNewDatabase(d lineage.Disk) bool {
	seen, wasSeen := p.Disks[d.Name]

	// Every write counts on a disk that the plan does not know. An empty database has revision 1.
	hasOtherClusterID := d.Log.ClusterID != "" && d.Log.ClusterID != seen.ClusterID
	isUnknownDisk := !wasSeen || hasOtherClusterID
	if isUnknownDisk && d.Revision > 1 {
		return true
	}

	// A higher revision is harmless if the database has only caught up with the log that the plan saw.
	hasSameLog := d.IsWhole() && d.Log.Change == seen.Change
	return d.Revision > p.Revision && !hasSameLog
}

// isUnchanged reports whether a raft log has the last change and the damage that the plan saw.
func (p Plan) isUnchanged(d lineage.Disk) bool {
	seen, wasSeen := p.Disks[d.Name]
	if !wasSeen || d.Log.Change != seen.Change || !d.Log.HasFlawsOf(seen) {
		return false
	}

	// Damage at another place can hide other entries.
	return d.HasWholeLog() || d.Log.Index == seen.Index
}

// findInStores returns a backup or captured changes that may have more than the plan knew of, or nil.
func (p Plan) findInStores(stored Stored) *Witness {
	for _, b := range stored.Backups {
		isEmpty := b.Revision <= 1
		// A later backup with a lower revision counts, because it can be of another history.
		isEarlierState := b.Revision < p.Revision && b.Time.Before(p.SourceTime)
		if !isEmpty && !isEarlierState {
			return &Witness{InBackup, b.ID, b.Revision}
		}
	}

	for _, last := range stored.StreamEnds {
		if last > p.Revision {
			return &Witness{Place: InCapture, Revision: last}
		}
	}

	return nil
}
