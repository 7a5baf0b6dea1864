package decide

import (
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/history/effect"
	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/storage/catalog"
)

// A Loss is what a command gives up if it installs its source.
type Loss struct {
	Effect *effect.Finding // nil if nothing is replaced
	Gap    string          // why the disks may lack acknowledged writes, or ""
}

// IsNone reports whether nothing shows that writes are lost, or may be. What could not be read counts as a loss.
func (l Loss) IsNone() bool { return l.Gap == "" && (l.Effect == nil || l.Effect.IsClean()) }

// LossOf returns the loss of the source. The facts must have a comparison.
func LossOf(f Facts) Loss {
	c := f.Comparison
	e := &effect.Finding{Effect: c.Effect, Against: c.Against, Unknown: c.Failure, Later: c.Later,
		Forked: c.BackupFork == effect.ProvenFork || c.ForkedDisk != ""}
	onlyIn := func(backup string) string { return "what only backup " + backup + " has, which is of another history" }
	switch {
	case c.BackupFork == effect.ProvenFork:
		e.Later = onlyIn(c.BackupID)
	case c.LaterHistory != "" && e.Later == "" && e.IsEmpty():
		e.Later = onlyIn(c.LaterHistory)
	}
	var doubts []string
	if c.BackupFork == effect.PossibleFork {
		doubts = append(doubts, DescribePossibleFork("backup "+c.BackupID))
	}
	if lineage.Disputed(f.Disks) != nil {
		doubts = append(doubts, "members have other data at the same raft index, and only one was compared")
	}
	if e.Later == "" {
		doubts = append(doubts, c.Uncompared)
	}
	doubts = append(append(doubts, c.Doubts...), f.describeUnread())
	e.Doubt = strings.Join(slices.DeleteFunc(doubts, func(doubt string) bool { return doubt == "" }), "; ")

	loss := Loss{Effect: e.Summarize(), Gap: f.Source.Gap}
	if f.sourceIs(FromStore) && !f.Cluster.Serves() && len(f.Disks) > 0 {
		loss.Gap = lineage.DescribeGap(f.Disks, f.Cluster.Size)
	}
	return loss
}

// DescribePossibleFork describes an [effect.PossibleFork] of the source and another copy.
func DescribePossibleFork(other string) string {
	return "the source does not show the last writes of " + other + ": they were replaced, deleted or compacted since, " +
		"or are of another history"
}

// describeUnread returns a doubt about the disks of a stopped cluster that were not read to their ends, or "". If a
// disk is the source, the others count only if too few are whole.
func (f Facts) describeUnread() string {
	if f.Cluster.Serves() {
		return ""
	}
	var damaged []string
	isBackup := f.sourceIs(FromStore)
	for _, d := range f.Disks {
		if !d.IsWhole() && (isBackup || d.Name == f.Source.ID || f.Source.Gap != "") {
			damaged = append(damaged, d.Name)
		}
	}
	switch {
	case len(damaged) > 0:
		return "the damaged data of " + strings.Join(damaged, ", ") + " may have had more"
	case f.Comparison.Unread > 0 && isBackup:
		return "not every member's disk could be read"
	}
	return ""
}

// A Sighting is a revision that the cluster has had, and where that is known from.
type Sighting struct {
	Revision int64
	From     string
}

// Highest returns the highest revision of the disks and of the other sightings. A new cluster opens above it.
func Highest(disks []lineage.Disk, sightings ...Sighting) (highest Sighting) {
	for _, d := range disks {
		sightings = append(sightings, Sighting{d.Revision, "what " + d.Name + " holds"})
	}
	for _, s := range sightings {
		if s.Revision > highest.Revision {
			highest = s
		}
	}
	return highest
}

// UnrecordedRaise returns how much further the revision is raised if an earlier restore may have left no record. It
// grows with the time since the last backup, faster than a control plane writes.
func UnrecordedRaise(backups []catalog.Snapshot, now time.Time) int64 {
	if len(backups) == 0 {
		return 0
	}

	last := slices.MaxFunc(backups, func(a, b catalog.Snapshot) int { return a.Time.Compare(b.Time) })
	return max(0, now.Sub(last.Time).Milliseconds())
}
