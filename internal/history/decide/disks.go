package decide

import (
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/storage/catalog"
)

// This file chooses between the disks and the newest backup, and has the rules for disks that contradict each other.

const lostHistoryRisk = "the history that is not chosen is lost, apart from its backups and data dirs"

// SalvageCondition is what a person must know before a raft log is applied to a backup that no row confirms.
const SalvageCondition = "the cluster was never created again, or restored by hand"

// Choose returns the disk that a restore takes if nothing is named, or nil for the newest backup.
func Choose(f Facts) *lineage.Disk {
	if ahead := f.disksAhead(); len(ahead) > 0 {
		return &ahead[0]
	}
	return nil
}

// disksAhead returns the disks that can have more than the newest backup, the best first.
func (f Facts) disksAhead() []lineage.Disk {
	latest := f.Stores.Latest
	switch {
	case !f.DisksCompete:
		return nil
	case latest == nil:
		return f.Disks
	}
	return slices.DeleteFunc(slices.Clone(f.Disks), func(d lineage.Disk) bool {
		hasBetter := d.Passed != "" && f.Disks[0].Passed == ""
		isContained := d.IsProvenBlank() && !latest.IsBlank() || !d.MayExceed(*latest)
		return isContained || hasBetter || d.IsUnusable()
	})
}

// alternativeDisks returns the disks to offer beside backups: those that may have what no backup has. Of peers, it
// returns the first one.
func (f Facts) alternativeDisks() (states []candidate) {
	disks := f.disksAhead()
	if len(disks) == 0 && f.DisksCompete {
		for _, name := range f.Stores.Unstored {
			disks = append(disks, f.disk(name))
		}
	}
	for i, d := range disks {
		if c := f.ofDisk(d); !c.isUnfit && !slices.ContainsFunc(disks[:i], d.IsPeer) {
			states = append(states, c)
		}
	}
	return states
}

// findOtherClusterID finds disks that are ahead of the newest backup, but not all of its cluster.
func findOtherClusterID(f Facts, _ Request) []Finding {
	ahead := f.disksAhead()
	if len(ahead) == 0 {
		return nil
	}
	id := ahead[0].Log.ClusterID
	hasOtherID := func(d lineage.Disk) bool { return d.Log.ClusterID != "" && d.Log.ClusterID != id }
	current, hasLine := catalog.Current(f.Stores.Lines)
	found := Finding{Risk: lostHistoryRisk, states: f.ofDisks(ahead)}
	switch {
	case slices.ContainsFunc(ahead, hasOtherID):
		found.What = "members of more than one cluster have data here that may be newer than every backup:"
	case hasLine && id != "" && id != current.ClusterID && !slices.Contains(f.Stores.Rebuilt, id):
		found.What = fmt.Sprintf("the members' data is of another history (cluster id %s) than the newest backups "+
			"(line %s, cluster id %s):", id, current.Line, current.ClusterID)
	default:
		return nil
	}
	found.What += lineage.Table(ahead)
	if latest := f.Stores.Latest; latest != nil {
		found.states = append(found.states, f.ofBackup(*latest))
	}
	return []Finding{found}
}

// findDisputedDisks finds a best disk that no majority confirms. A backup of its revision may be of the wrong member.
func findDisputedDisks(f Facts, _ Request) []Finding {
	parties, latest := lineage.Disputed(f.Disks), f.Stores.Latest
	if !f.DisksCompete || parties == nil {
		return nil
	}
	if latest != nil && Choose(f) == nil && parties[0].Revision < latest.Reach() {
		return nil
	}
	return []Finding{{
		What: "members have other data at the same raft index, and no majority agrees with " + parties[0].Name + ":" +
			lineage.Table(f.Disks),
		Risk:   "what only the others have is lost, apart from their data dirs, which are kept",
		states: f.ofDisks(parties),
	}}
}

// findPassedLogs finds raft logs that may be the only copy of the last writes, and are passed over because their
// databases are damaged. A log does not count if it gives no database, and its own etcd ends on it, too.
func findPassedLogs(f Facts, _ Request) (all []Finding) {
	if !f.DisksCompete || f.Source == nil {
		return nil
	}
	for _, d := range f.Disks {
		isSource := f.sourceIs(FromDisk) && f.disk(f.Source.ID).IsDamaged() // its own check fails, and has the choices
		isLost := d.Log.Problem != "" || d.IsUnusable() && !d.Unproven
		if isSource || isLost || !d.IsOnlyCopy(f.Disks, f.Stores.Latest) {
			continue
		}
		found := Finding{
			What: fmt.Sprintf("the database of %s is damaged, and its raft log may have later writes than %s", d.Name,
				f.Source.Text),
			Risk:   "these writes are lost, apart from that data dir, which is kept",
			states: []candidate{f.ofSource().as(doubtful)},
		}
		if d.Unproven {
			log := f.ofDisk(d).as(ordinary)
			log.isUnfit, log.condition = false, SalvageCondition
			found.states = append(found.states, log)
		}
		all = append(all, found)
	}
	return all
}
