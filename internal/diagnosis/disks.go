package diagnosis

import (
	"cmp"
	"slices"

	"github.com/requorum/requorum/internal/history"
)

// A standing is how the raft log of a member relates to the best log.
type standing int

const (
	unseen     standing = iota // the disk was not read, or there is nothing to compare it with
	lost                       // it has no data, or was started empty
	unreadable                 // its raft log cannot be read to its end
	superseded                 // it is of a cluster that a recorded restore has replaced
	foreign                    // it is of another cluster, for no known reason
	forked                     // it has writes that the best log lacks, and that may have been acknowledged
	behind                     // the best log has all that it may have acknowledged, and more
	complete                   // it has every write of the best log
)

// A voter is a member with the standing of its log.
type voter struct {
	Member
	standing standing
}

// isWitness reports whether the member still has all that it has acknowledged. That is so also if its database is
// damaged, or if its machine keeps it from starting.
func (v voter) isWitness() bool { return v.standing >= forked }

// hasDamagedDatabase reports whether etcd cannot use the database, whatever the raft log has.
func (v voter) hasDamagedDatabase() bool { return v.Disk.State == Read && v.Disk.IsDamaged() }

// hasWholeLog reports whether the raft log was read to its end. The database does not matter.
func (d Disk) hasWholeLog() bool { return d.State == Read && d.HasWholeLog() }

// hasForgotten reports whether the disk is that of an empty start, while another one has writes.
func (d Disk) hasForgotten(o Disk) bool {
	return o.State == Read && (d.HasForgotten(o.Disk) || d.IsProvenBlank() && !o.IsBlank())
}

// hasEntry reports whether the log has the change with this checksum at an index. What was not read counts as missing.
func (d Disk) hasEntry(index uint64, sum uint32) bool {
	has, isKnown := d.compareEntry(index, sum)
	return has && isKnown
}

func (d Disk) compareEntry(index uint64, sum uint32) (has, isKnown bool) {
	switch l := d.Log; {
	case index == 0:
		return true, true
	case index > l.Index:
		return false, true
	case index == l.Change:
		return sum == l.ChangeSum, true
	case index == l.Settled:
		return sum == l.SettledSum, true
	}
	entry, isKnown := d.Entries[index]
	return entry.IsRemoved || entry.Sum == sum, isKnown
}

// hasLastChangeOf reports whether the logs of one history end with the same write.
func (d Disk) hasLastChangeOf(o Disk) bool {
	a, b := d.Log, o.Log
	if b.Change == 0 { // a snapshot has replaced the entries with writes
		return a.Compare(b) == 0 || a.Change == 0 && d.Revision > 0 && d.Revision == o.Revision
	}
	return a.Change == b.Change && a.ChangeSum == b.ChangeSum
}

// isSuperseded reports whether a recorded restore has replaced the cluster with this id. etcdutl can bring such an id
// back for later data. Then it has passed the newest backup, and no member is left of the restored cluster.
func (f Facts) isSuperseded(id string) bool {
	latest := f.Stores.Latest
	isOf := func(m Member, id string) bool { return cmp.Or(m.ClusterID, m.Disk.Log.ClusterID) == id }
	hasPassed := func(m Member) bool { return isOf(m, id) && max(m.Revision, m.Disk.Revision) >= latest.Revision }
	isRestored := func(m Member) bool { return isOf(m, latest.ClusterID) }
	isBack := latest != nil && slices.ContainsFunc(f.Members, hasPassed) && !slices.ContainsFunc(f.Members, isRestored)
	return slices.Contains(f.Stores.Superseded, id) && !isBack
}

// History returns the id of the cluster that counts, or "" if none does. Among the clusters that serve, or else
// among those on the disks, recorded restores decide, then the backups, and only then the number of members.
func (f Facts) History() string {
	count := map[string]int{}
	for _, m := range f.Members {
		switch {
		case f.serves() && m.Answer == Serves:
			count[cmp.Or(m.ClusterID, m.Disk.Log.ClusterID)]++
		case !f.serves() && m.Disk.hasWholeLog() && !f.hasForgotten(m):
			count[m.Disk.Log.ClusterID]++
		}
	}
	delete(count, "")
	var best []string // with the highest rank
	highest := 0
	for id, members := range count {
		rank := members
		if f.isSuperseded(id) {
			continue
		} else if f.Stores.Latest != nil && f.Stores.Latest.ClusterID == id {
			rank = len(f.Members) + 1
		}
		if rank > highest {
			best, highest = nil, rank
		}
		if rank == highest {
			best = append(best, id)
		}
	}
	if len(best) != 1 {
		return ""
	}
	return best[0]
}

// hasForgotten reports whether a member was started empty, while another one has writes.
func (f Facts) hasForgotten(m Member) bool {
	return m.Disk.State == Read &&
		slices.ContainsFunc(f.Members, func(o Member) bool { return m.Disk.hasForgotten(o.Disk) })
}

// findBest returns the member with the best raft log of a history, or nil. In a cluster that serves, only the members
// that serve count, because the others get their data. Of equal logs, the oldest is the best witness.
func (f Facts) findBest(history string) (best *Member) {
	for i, m := range f.Members {
		mayLead := m.Answer == Serves || !f.serves() && !f.hasForgotten(m)
		if !mayLead || !m.Disk.hasWholeLog() || m.Disk.Log.ClusterID != history {
			continue
		}
		if best == nil || cmp.Or(m.Disk.Log.Compare(best.Disk.Log), cmp.Compare(best.Disk.Log.Since, m.Disk.Log.Since)) > 0 {
			best = &f.Members[i]
		}
	}
	return best
}

// EntriesToRead returns a member, and the indexes of the entries that must be read in its raft log before the logs of
// the others can be compared with it.
func (f Facts) EntriesToRead() (member string, indexes []uint64) {
	best := f.findBest(f.History())
	if best == nil {
		return "", nil
	}
	for _, m := range f.Members {
		l := m.Disk.Log
		if m.Answer == Serves || m.Disk.State != Read || l.ClusterID != best.Disk.Log.ClusterID {
			continue
		}
		for index, sum := range map[uint64]uint32{l.Settled: l.SettledSum, l.Change: l.ChangeSum} {
			if _, isKnown := best.Disk.compareEntry(index, sum); !isKnown {
				indexes = append(indexes, index)
			}
		}
	}
	slices.Sort(indexes)
	return best.Name, slices.Compact(indexes)
}

// judgeLog returns the standing of a member.
func (c *cluster) judgeLog(m Member) standing {
	d := m.Disk
	switch {
	case d.State == Unread:
		return unseen
	case d.State == NoData, m.Answer != Serves && c.hasForgotten(m):
		return lost
	case c.isSuperseded(d.Log.ClusterID):
		return superseded
	case !d.hasWholeLog():
		return unreadable
	case c.history != "" && d.Log.ClusterID != c.history:
		return foreign
	case c.best == nil:
		return unseen
	case m.Answer == Serves:
		return complete
	case c.lacksWritesOf(d):
		return forked
	case d.hasLastChangeOf(c.best.Disk):
		return complete
	}
	return behind
}

// lacksWritesOf reports whether the best log lacks a write of a disk that may have been acknowledged.
func (c *cluster) lacksWritesOf(d Disk) bool {
	best := c.best.Disk
	if best.IsBehind(d.Revision) || !best.hasEntry(d.Log.Settled, d.Log.SettledSum) {
		return true
	}
	return !best.hasEntry(d.Log.Change, d.Log.ChangeSum) && !c.isOverruled(d)
}

// isOverruled reports whether the logs prove that the last writes of a disk were never acknowledged. The disk's own
// commit index cannot prove that. So many others must have kept their logs since those writes, and lack them, that the
// rest is no majority.
func (c *cluster) isOverruled(d Disk) bool {
	best, denials := c.best.Disk, 0
	if d.Log.OpenTerm == 0 || best.Log.Term <= d.Log.Term {
		return false
	}
	for _, m := range c.Members {
		l := m.Disk.Log
		wasPresent := m.Disk.hasWholeLog() && l.ClusterID == c.history && l.Since > 0 && l.Since <= d.Log.OpenTerm
		followsBest := l.Term > d.Log.Term && (m.Answer == Serves || best.hasEntry(l.Change, l.ChangeSum))
		endsBefore := l.Term <= d.Log.Term && l.Index <= d.Log.Commit
		if wasPresent && (followsBest || endsBefore) {
			denials++
		}
	}
	return denials >= c.witnessesNeeded()
}

// witnessesNeeded returns how many members share one with every majority, so that their logs have all acknowledged
// writes.
func (c *cluster) witnessesNeeded() int { return c.size - history.Majority(c.size) + 1 }

// isBehindStores reports whether the stores have writes that the best log lacks.
func (c *cluster) isBehindStores() bool {
	if c.best == nil {
		return false
	}
	latest := c.Stores.Latest
	if latest != nil && latest.ClusterID != c.history && !latest.IsBlank() && c.best.Disk.IsProvenBlank() {
		return true
	}
	if d := c.bestDatabase(); d != nil {
		return d.IsBehind(d.Stored)
	}
	return latest != nil && latest.ClusterID == c.history && c.best.Disk.Log.Index < latest.RaftIndex
}

// bestDatabase returns a disk that has every write of the best log, and whose revision is known; or nil. The database
// of an etcd that runs without a quorum cannot be read.
func (c *cluster) bestDatabase() (best *Disk) {
	for i, v := range c.voters {
		hasRevision := v.standing == complete && v.Disk.Revision > 0
		if hasRevision && (best == nil || v.Disk.MaxRevision() > best.MaxRevision()) {
			best = &c.voters[i].Disk
		}
	}
	return best
}

// chooseStarters returns the members to start so that the cluster gets a quorum, and elects a leader with every write
// of the best log. It returns nil if that is impossible. Members that are behind are left out where they could elect
// one of their own; they are started once the cluster serves. without is a member that stays stopped, or "".
func (c *cluster) chooseStarters(without string) (names []string) {
	majority := history.Majority(c.size)
	votes, lesser, hasComplete := 0, 0, false
	add := func(v voter) {
		if votes++; v.standing == complete {
			hasComplete = true
		} else {
			lesser++
		}
	}
	for _, v := range c.voters {
		if c.mayVote(v) {
			add(v)
		}
	}
	for _, wanted := range []standing{complete, behind} {
		for _, v := range c.voters {
			if v.standing == wanted && v.Name != without && c.mayStart(v) && (wanted == complete || lesser < majority-1) {
				add(v)
				names = append(names, v.Name)
			}
		}
	}
	if votes < majority || lesser >= majority || !hasComplete {
		return nil
	}
	slices.Sort(names)
	return names
}

// mayVote reports whether a member runs, and would take part in an election. One that was started empty does so too.
func (c *cluster) mayVote(v voter) bool {
	runs := v.Answer == NoLeader && c.deathOf(v.Member) == nil && !v.hasDamagedDatabase()
	return runs && v.Disk.Log.ClusterID == c.history && c.isListed(v.Member) && !c.isBlocked(v.Name)
}

// mayStart reports whether a member is stopped, and nothing is known that keeps it from starting on its data.
func (c *cluster) mayStart(v voter) bool {
	isStopped := v.Machine != nil && !v.Machine.Running && c.deathOf(v.Member) == nil
	return isStopped && v.standing >= behind && !v.hasDamagedDatabase() && c.isListed(v.Member) && !c.isBlocked(v.Name)
}

// isListed reports whether a member is a voter of the cluster that counts, as far as that is known.
func (c *cluster) isListed(m Member) bool {
	if c.serves() || c.best == nil || len(c.best.Disk.Voters) == 0 {
		return !m.Unlisted
	}
	return slices.Contains(c.best.Disk.Voters, m.Name)
}

// LacksWritesOf reports whether the cluster serves without writes that the disk of a member has, and that may have been
// acknowledged.
func (f Facts) LacksWritesOf(member string) bool {
	return f.serves() && slices.ContainsFunc(newCluster(f).voters, func(v voter) bool {
		return v.Name == member && v.standing == forked
	})
}

// NeedsSecondReading reports whether the cluster serves, and the raft log of another member seems to have writes that
// the cluster lacks, or seems damaged. One reading proves neither, because logs grow while they are read one by one.
func (f Facts) NeedsSecondReading() bool { return len(f.findSuspectLogs()) > 0 }

// ConfirmedBy returns the facts of a second reading, in which such a log counts as unread unless the first reading has
// shown the same. A log that has not changed since is older than the answers and the logs that it is compared with.
func (f Facts) ConfirmedBy(first Facts) Facts {
	suspects := f.findSuspectLogs()
	f.Members = slices.Clone(f.Members)
	for i, m := range f.Members {
		isUnchanged := func(was Member) bool {
			a, b := was.Disk.Log, m.Disk.Log
			return was.Name == m.Name && was.Disk.State == Read && a.Compare(b) == 0 && a.Written.Equal(b.Written)
		}
		if slices.Contains(suspects, m.Name) && !slices.ContainsFunc(first.Members, isUnchanged) {
			f.Members[i].Disk = Disk{Why: "its raft log has changed while it was read"}
		}
	}
	return f
}

func (f Facts) findSuspectLogs() []string {
	if !f.serves() {
		return nil
	}
	return newCluster(f).votersWith(func(v voter) bool {
		return v.Answer != Serves && (v.standing == forked || v.standing == unreadable)
	})
}
