// Package forks decides whether a member's disk that seems to be behind the source of a restore is of another history.
// Such a disk is "forked": it has writes that the source lacks, and that the restore would lose.
package forks

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/effect"
	"github.com/requorum/requorum/internal/history/lineage"
)

// Facts are what is known without fetching the database of a disk.
type Facts struct {
	Source   Source
	Disks    []lineage.Disk  // the best first; Passed is why [lineage.Rank] has passed a disk over, or ""
	Serves   bool            // a member of the cluster serves
	SplitOff map[string]bool // the members that have been a cluster of their own, as after --force-new-cluster
	Restored *int64          // the revision of the source that the last restore installed; nil without a restore
}

// A Source is the data that the disks are compared with. A file or a running cluster is neither a backup nor a disk.
type Source struct {
	IsBackup    bool
	IsDisk      bool
	HasCaptured bool   // captured changes continue the backup
	ID          string // of a disk or a running cluster: the name of the member
	Origin      string // the member whose database it is, also if it is a backup

	ClusterID string // empty if unknown
	Time      time.Time
	Term      uint64
	Position
}

// A Position is the revision of a database after it has applied the raft entries up to an index.
type Position struct {
	Index    uint64
	Revision int64
}

// A Reader gathers the facts that cost requests to the hosts.
type Reader interface {
	// Compare fetches a disk, and compares its contents with the source. The end of its raft log, which may not be
	// committed, can prove a fork only if the disk is suspect.
	Compare(ctx context.Context, d Candidate) (Contents, error)
	// LacksLastWrite reports whether the best disk lacks the last write of another disk, or may lack it.
	LacksLastWrite(ctx context.Context, best, other lineage.Disk) bool
}

// A Candidate is a disk whose contents must be compared.
type Candidate struct {
	lineage.Disk
	IsSuspect bool // it shows a sign of another history
}

// Contents are the result of [Reader.Compare].
type Contents struct {
	Fork effect.Fork
	End  Position // of the disk with all of its raft log
}

// A Verdict is what was found about a disk. All but Clear and Forked are doubts.
type Verdict string

const (
	Clear  Verdict = ""
	Forked Verdict = "forked"

	PossiblyForked Verdict = "possibly forked"
	Outvoted       Verdict = "outvoted" // most members have other data at the same raft index
	Unreadable     Verdict = "unreadable"

	SkippedOtherCluster Verdict = "skipped for its cluster id"
	SkippedLarge        Verdict = "skipped for its size"
)

// A Finding is the verdict on one disk.
type Finding struct {
	Disk    string
	Verdict Verdict
	Err     error // with Unreadable
}

// Find returns the first disk that is forked, and reads no further disk. Without such a disk, it returns one doubt: the
// last that has evidence or an error, or else the first disk that was skipped. Without a doubt, the result is zero.
func Find(ctx context.Context, f Facts, read Reader) Finding {
	var doubt Finding
	for rank, d := range f.Disks {
		verdict, err := f.judge(ctx, rank, read)
		found := Finding{Disk: d.Name, Verdict: verdict, Err: err}

		switch verdict {
		case Forked:
			return found
		case PossiblyForked, Outvoted, Unreadable:
			doubt = found
		case SkippedOtherCluster, SkippedLarge:
			if doubt.Verdict == Clear {
				doubt = found
			}
		}
	}

	return doubt
}

// judge returns the verdict on the disk with a rank. The error is why the disk is Unreadable.
func (f Facts) judge(ctx context.Context, rank int, read Reader) (Verdict, error) {
	d, better := f.Disks[rank], f.Disks[:rank]
	if d.Passed == lineage.Outvoted && d.Name != f.Source.ID {
		return Outvoted, nil
	}

	// These disks have nothing to add. A disk that is ranked low only for lacking revisions is still judged.
	isSource := f.Source.IsDisk && f.Source.ID == d.Name
	isUnsound := d.Passed != "" && d.Passed != lineage.Lacking
	equalsBetterDisk := slices.ContainsFunc(better, d.HasHashOf)
	if isSource || isUnsound || equalsBetterDisk || d.IsBlank() {
		return Clear, nil
	}

	// A suspect disk is always fetched. Any other disk is fetched only if it is small and of the source's cluster.
	isSuspect := f.isSuspect(d)
	if !isSuspect && d.Log.ClusterID != f.Source.ClusterID {
		return f.judgeOtherID(d), nil
	}
	if !isSuspect && d.Log.DBBytes > cluster.SmallDatabase {
		return f.judgeLarge(ctx, d, better, read), nil
	}

	candidate := Candidate{Disk: d, IsSuspect: isSuspect}
	contents, err := read.Compare(ctx, candidate)
	if err != nil {
		return Unreadable, err
	}

	return f.judgeContents(candidate, contents), nil
}

// isSuspect reports whether a disk shows a sign of another history than the source or the best disk.
func (f Facts) isSuspect(d lineage.Disk) bool {
	best := f.Disks[0]

	// A disk of an earlier cluster is back, with more than the last restore has installed.
	exceedsLastRestore := f.Restored != nil && d.Revision > *f.Restored
	hasReturned := f.isBestOfOtherCluster(d) && exceedsLastRestore

	// An earlier state of the source's history was not written to after the source. One second allows for a last vote.
	isWrittenLater := d.Log.Written.After(f.Source.Time.Add(time.Second))

	isSplit := f.SplitOff[d.Name] || f.SplitOff[best.Name]
	return hasReturned || isWrittenLater || isSplit || d.HasOtherLog(best) || f.cannotReachSource(d, databaseOf(d))
}

// judgeOtherID judges a disk that is not fetched because of its cluster id. An unknown id is no reason for a doubt.
func (f Facts) judgeOtherID(d lineage.Disk) Verdict {
	if d.Log.ClusterID == "" || f.Source.ClusterID == "" {
		return Clear
	}

	return SkippedOtherCluster
}

// judgeLarge judges a disk that is not fetched because of its size. It is clear if a backup stands for it, or if it
// stopped together with a better disk and the best disk has its last write.
func (f Facts) judgeLarge(ctx context.Context, d lineage.Disk, better []lineage.Disk, read Reader) Verdict {
	if f.Source.IsBackup && f.isBackedUp(d) {
		return Clear
	}

	stoppedTogether := slices.ContainsFunc(better, d.IsPeer) || slices.ContainsFunc(better, d.EndedWith)
	if stoppedTogether && !read.LacksLastWrite(ctx, f.Disks[0], d) {
		return Clear
	}

	return SkippedLarge
}

// isBackedUp reports whether the source was taken from the member of a disk, or at the term, raft index and revision
// where the disk ends. Any other disk may have stopped before the others went back and passed it.
func (f Facts) isBackedUp(d lineage.Disk) bool {
	endsAtSource := d.Log.Term == f.Source.Term && databaseOf(d) == f.Source.Position
	return d.Name == f.Source.Origin || endsAtSource
}

// judgeContents judges a disk that was compared with the source.
func (f Facts) judgeContents(d Candidate, contents Contents) Verdict {
	// If the source has seen a later leader, that leader may have replaced the end of the disk's log.
	end := contents.End
	if d.Log.Term < f.Source.Term {
		end = databaseOf(d.Disk)
	}
	if contents.Fork == effect.ProvenFork || f.cannotReachSource(d.Disk, end) {
		return Forked
	}
	if contents.Fork == effect.NoFork {
		return Clear
	}

	// The contents do not decide. That counts as a fork if an earlier cluster seems to have run again.
	hasRunAgain := d.IsSuspect && f.isBestOfOtherCluster(d.Disk) && d.Log.ClusterID != ""
	if hasRunAgain {
		return Forked
	}

	return PossiblyForked
}

// isBestOfOtherCluster reports whether the source is a backup, and d is the best disk but lacks its cluster id.
func (f Facts) isBestOfOtherCluster(d lineage.Disk) bool {
	return f.Source.IsBackup && d.Name == f.Disks[0].Name && d.Log.ClusterID != f.Source.ClusterID
}

// cannotReachSource reports whether the source is more revisions than raft entries ahead of a position of a disk. In
// one history that is impossible, because each entry adds at most one revision.
func (f Facts) cannotReachSource(d lineage.Disk, from Position) bool {
	// Raft indexes are compared only within one stopped cluster. Captured changes have no raft index.
	isSameCluster := d.Log.ClusterID != "" && d.Log.ClusterID == f.Source.ClusterID
	if !isSameCluster || f.Serves || f.Source.HasCaptured {
		return false
	}

	// If a sound third member is ahead of the disk, too, then the disk is faulty and no history of its own.
	confirmsSource := func(third lineage.Disk) bool {
		isIndependent := third.Name != d.Name && third.Name != f.Source.Origin
		return isIndependent && third.Passed == "" && third.Revision > from.Revision
	}
	if slices.ContainsFunc(f.Disks, confirmsSource) {
		return false
	}

	missingEntries := f.Source.Index - min(f.Source.Index, from.Index)
	return from.Revision+int64(missingEntries) < f.Source.Revision
}

// databaseOf returns the position of a disk without the raft entries that its database has not applied.
func databaseOf(d lineage.Disk) Position { return Position{Index: d.Log.DBIndex, Revision: d.Revision} }
