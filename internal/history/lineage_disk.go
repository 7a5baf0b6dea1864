package history

import (
	"math"
	"slices"
	"time"
)

// The code in lineage*.go compares the copies of a cluster's data by what is known without opening them: the ends of
// raft logs, revisions and hashes. It does no I/O.

// A Disk is the data that a member still has.
type Disk struct {
	Name     string // of the member
	Log      RaftLog
	Revision int64  // that its database has at least; 0 if that was not read
	Replayed int64  // its revision with all of its raft log, once that was applied to a copy; else 0
	Opened   int64  // the first revision of its cluster, if the journal of a run beside it shows that; else 0
	KeptBy   string // the run that has kept this data dir; "" for the present one

	Running  bool
	Serving  bool        // with a quorum
	Crashing bool        // its etcd ends each time that it is started
	Server   *DiskServer // nil unless its etcd answers

	Salvaged bool // its damaged database is proven to come back from its raft log
	Unproven bool // a database can be built from its raft log, but nothing confirms the result
	Flaw     Flaw // why [RankDisks] puts it after the others
}

// A DiskServer is what the etcd on a disk reports.
type DiskServer struct {
	Version string
	DBSize  int64
}

// MaxRevision returns the highest revision that the disk can have. Each log entry that its database lacks can add one.
func (d Disk) MaxRevision() int64 {
	if d.Replayed > 0 {
		return d.Replayed
	}
	if d.Revision == 0 {
		return math.MaxInt64
	}
	return d.Revision + entriesAfter(d.Log.DBIndex, d.Log.Index)
}

// LikelyRevision estimates the revision of the disk with its log. If its database was not read, the estimate begins at
// a backup of the same cluster, which can be nil, or else is [Disk.Opened]. It is 0 if nothing is known.
func (d Disk) LikelyRevision(b *Backup) int64 {
	switch {
	case d.Replayed > 0:
		return d.Replayed
	case d.Revision > 0:
		return d.Revision + entriesAfter(d.Log.DBIndex, d.Log.Change)
	case b == nil, b.ClusterID != d.Log.ClusterID, d.Log.Index < b.RaftIndex:
		return d.Opened
	case b.Reach() > b.Revision && d.Log.Written.Before(b.CapturedAt.Add(-time.Second)): // it has missed changes
		return b.Revision
	}
	return b.Revision + entriesAfter(b.RaftIndex, d.Log.Change)
}

func entriesAfter(index, last uint64) int64 { return int64(last - min(last, index)) }

// IsDamaged reports whether the database has failed its check, and was not rebuilt.
func (d Disk) IsDamaged() bool { return d.Log.DBDamage != "" && !d.Salvaged }

// IsUnusable reports whether neither requorum nor the member's own etcd can read the database. A failed check alone
// does not give up a disk, because etcd may still serve its later writes.
func (d Disk) IsUnusable() bool { return d.IsDamaged() && d.Crashing }

// IsWhole reports whether the database and the raft log could be read to their ends.
func (d Disk) IsWhole() bool {
	return (d.Log.Problem == "" || d.Salvaged) && d.Log.Damage == "" && !d.IsDamaged()
}

// HasWholeLog reports whether the raft log was read to its end. The database does not matter.
func (d Disk) HasWholeLog() bool { return d.Log.Problem == "" && d.Log.Damage == "" }

// IsBlank reports whether the disk shows no write, as after an empty start.
func (d Disk) IsBlank() bool { return d.Revision <= 1 && d.Log.Change == 0 }

// IsProvenBlank reports whether all of the disk was read, and has no write. Every other copy contains it.
func (d Disk) IsProvenBlank() bool { return d.IsBlank() && d.Revision == 1 && d.IsWhole() }

// HasForgotten reports whether the disk has no entry from any leader, although another disk of its cluster has writes.
// The first leader has term 2.
func (d Disk) HasForgotten(o Disk) bool { return d.IsBlank() && d.Log.Term < 2 && !o.IsBlank() }

// SharesHistory reports whether two disks can be of one cluster. Only a readable log has the cluster id.
func (d Disk) SharesHistory(o Disk) bool {
	return d.relate(o).Kind != OtherCluster
}

// IsBehind reports whether the disk, with all of its raft log, cannot reach a revision.
func (d Disk) IsBehind(revision int64) bool {
	return RelateByNumbers(d.asCopy(), CopyAt("", revision)).Kind == Behind
}

// relate compares two disks by their cluster ids and revisions. [RaftLog.Compare] orders their logs.
func (d Disk) relate(o Disk) Relation { return RelateByNumbers(d.asCopy(), o.asCopy()) }

func (d Disk) asCopy() Copy {
	return Copy{Cluster: Cluster{ID: d.Log.ClusterID}, MinRevision: d.Revision, MaxRevision: d.MaxRevision()}
}

// IsPeer reports whether two databases have applied the same log, so that they must have the same contents. That of a
// member which restarted empty has not.
func (d Disk) IsPeer(o Disk) bool {
	sameIndex := d.Log.DBIndex > 0 && d.Log.DBIndex == o.Log.DBIndex
	haveData := min(d.Revision, o.Revision) > 1 && !d.IsDamaged() && !o.IsDamaged()
	return sameIndex && haveData && d.SharesHistory(o) && !d.HasOtherLog(o)
}

// HasHashOf reports whether the hashes of two peers prove that they have the same keys, users and roles.
func (d Disk) HasHashOf(o Disk) bool {
	return d.IsPeer(o) && d.Log.DBHash != "" && d.Log.DBHash == o.Log.DBHash && d.Log.DBAccess == o.Log.DBAccess
}

// HasOtherLog reports whether two members have reached one raft index by different changes.
func (d Disk) HasOtherLog(o Disk) bool {
	a, b := d.Log, o.Log
	shared := min(a.DBIndex, b.DBIndex) // up to here, the logs of one history are equal
	if a.Term == b.Term {
		shared = min(a.Index, b.Index)
	}
	endWithinShared := min(a.Change, b.Change) > 0 && max(a.Change, b.Change) <= shared
	return endWithinShared && a.Damage == "" && b.Damage == "" && a.ChangeSum != b.ChangeSum
}

// EndedWith reports whether two members have stopped together, in one term.
func (d Disk) EndedWith(o Disk) bool {
	return d.Log.Term == o.Log.Term && d.Log.Written.Sub(o.Log.Written).Abs() < 200*time.Millisecond
}

// MayExceed reports whether the disk can have changes that a backup and its captured changes lack. Changes of users
// have no revision. At the last captured revision, the disk has the later users and leases.
func (d Disk) MayExceed(b Backup) bool {
	l := d.Log
	last := max(l.Index, l.DBIndex) // a damaged log can end before its database
	isApplied := l.ClusterID == b.ClusterID && l.Term <= b.RaftTerm && last < b.RaftIndex && d.Revision <= b.Revision
	if isApplied || d.IsBehind(b.Reach()) {
		return false
	}
	return !d.IsBehind(b.Revision+1) || l.DBAuth != b.AuthHash
}

// CoversLogOf reports whether the raft log goes at least as far as that of another disk, or has its last change.
func (d Disk) CoversLogOf(o Disk) bool {
	hasLastChange := o.Log.Change > 0 && d.Log.Change == o.Log.Change && d.Log.ChangeSum == o.Log.ChangeSum
	return d.Log.Compare(o.Log) >= 0 || hasLastChange
}

// IsOnlyCopy reports whether the database is damaged, and the raft log may have writes that no sound disk has, nor the
// latest backup, which can be nil.
func (d Disk) IsOnlyCopy(all []Disk, latest *Backup) bool {
	covers := func(o Disk) bool { return !o.IsDamaged() && !o.IsBlank() && o.CoversLogOf(d) }
	return d.IsDamaged() && !slices.ContainsFunc(all, covers) && (latest == nil || d.MayExceed(*latest))
}

// Proof describes how much of the disk was read.
func (d Disk) Proof() string {
	text := "its log was read to the end"
	switch {
	case d.Log.Problem != "" && !d.Salvaged:
		text = "its log cannot be read: " + d.Log.Problem
	case d.Log.Damage != "":
		text = "its log is damaged, and read up to there: " + d.Log.Damage
	}
	if d.Running {
		text += ", it runs without a quorum"
	}
	return text
}
