package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
)

// This file finds the disks and backups that seem to be behind a source, but are of another history.

// findForkedDisk applies [decide.FindForkedDisk], and returns the opened disk that has another history than the source.
// Without such a disk, it returns own, with a doubt if a comparison could not decide.
func (c comparison) findForkedDisk(ctx context.Context, own knownState, disks []history.Disk) knownState {
	if len(disks) == 0 {
		return own
	}

	reader := &forkReader{comparison: c, ranked: disks, source: own.report}
	found := decide.FindForkedDisk(ctx, c.gatherForkFacts(own.report, disks), reader)
	if found.Verdict == decide.Forked {
		disk := reader.lastOpened
		disk.forked = found.Disk
		return disk
	}

	own.doubt = describeForkDoubt(found)
	return own
}

// gatherForkFacts returns what is known of the ranked disks, and of the source, whose database whole describes.
func (c comparison) gatherForkFacts(whole dbfile.Report, disks []history.Disk) decide.ForkFacts {
	source := decide.ForkSource{
		IsBackup:        c.src.Kind == history.KindStore,
		IsDisk:          c.src.Kind == "survivor",
		HasCaptured:     c.src.Captured != 0,
		ID:              c.src.ID,
		Origin:          c.src.ID,
		ClusterID:       c.src.from.ClusterID,
		Time:            c.src.Time,
		Term:            c.src.Term,
		AppliedPosition: decide.AppliedPosition{Index: whole.ConsistentIndex, Revision: whole.Revision},
	}
	if m := c.src.from.Manifest; m != nil {
		source.Term = max(source.Term, m.RaftTerm)
		if m.Member != nil {
			source.Origin = m.Member.Name
		}
	}

	facts := decide.ForkFacts{Source: source, Disks: disks, Serves: len(c.o.healthy) > 0, SplitOff: map[string]bool{}}
	for _, d := range disks {
		facts.SplitOff[d.Name] = c.o.isSplitOff(d.Name)
	}

	restored := findLastRestore(c.planInputs).Source
	if restored.Kind != "" {
		facts.Restored = &restored.Revision
	}

	return facts
}

// A forkReader is the [decide.DiskReader] that asks the hosts.
type forkReader struct {
	comparison
	ranked     []history.Disk
	source     dbfile.Report
	lastOpened knownState
}

func (r *forkReader) Compare(ctx context.Context, d decide.ForkCandidate) (decide.DiskContents, error) {
	known, fork, err := r.compareDisk(ctx, d.Disk, r.ranked, r.source, d.IsSuspect)
	r.lastOpened = known

	end := decide.AppliedPosition{Index: known.report.ConsistentIndex, Revision: known.Revision}
	return decide.DiskContents{Fork: fork, End: end}, err
}

func (r *forkReader) LacksLastWrite(ctx context.Context, best, other history.Disk) bool {
	return r.disks.lacksWritesOf(ctx, best, other)
}

// describeForkDoubt returns for a person why a disk may have another history, or "".
func describeForkDoubt(found decide.ForkFinding) string {
	disk := "the disk of " + found.Disk

	switch found.Verdict {
	case decide.PossiblyForked:
		return decide.DescribePossibleFork(disk)
	case decide.ForkOutvoted:
		return found.Disk + " has other data at the same raft index, and was outvoted"
	case decide.ForkUnreadable:
		return fmt.Sprintf("%s could not be compared: %v", disk, found.Err)
	case decide.ForkSkippedOtherCluster:
		return disk + " has another cluster id, and was not compared"
	case decide.ForkSkippedLarge:
		return disk + " stopped earlier, and is too large to be compared"
	}

	return ""
}

// compareStopped returns a doubt if a stopped member may have another history than own, or "". findLater describes
// those that are ahead of it.
func (c comparison) compareStopped(ctx context.Context, own knownState) string {
	held := c.spool.probe // it may have the file of own
	c.own, c.spool.probe = own.State, probe{}
	defer func() {
		c.spool.closeProbe()
		c.spool.probe = held
	}()
	isAhead := func(s history.Disk) bool { return s.Revision > own.Revision }
	found := c.findForkedDisk(ctx, own, slices.DeleteFunc(c.disks.stopped(ctx, c.o), isAhead))
	if found.forked != "" {
		return "the disk of " + found.forked + " is of another history, and what only it has is not restored"
	}
	return found.doubt
}

// compareDisk compares a disk with the source, which whole describes. The log of a member that stopped before the
// others can end with entries that no one has committed, so only its database proves a fork, unless it is suspect.
func (c comparison) compareDisk(ctx context.Context, s history.Disk, all []history.Disk, whole dbfile.Report,
	isSuspect bool) (known knownState, fork history.Fork, err error) {
	if known, err = c.open(ctx, c.disks.survivorSource(c.history, s, all)); err != nil {
		return known, fork, err
	}
	source := c.copyOfSource(whole)
	compare := func(revision int64) history.Fork {
		r := history.Relate(ctx, source, known.copyAt(revision))
		if r.Kind == history.Behind { // the source has no state to compare it with
			return history.PossibleFork
		}
		return r.Fork()
	}
	fork = compare(known.Revision)
	if fork == history.ProvenFork && !isSuspect && s.Revision < known.Revision && len(c.Members) > 1 {
		fork = max(compare(s.Revision), history.PossibleFork)
	}
	return known, fork, nil
}

// copyOfSource returns all that the source has, which whole describes.
func (c comparison) copyOfSource(whole dbfile.Report) history.Copy {
	return history.CopyOfContents(history.Contents{State: c.own, Whole: whole, Member: c.src.ID, Term: c.src.Term,
		IsKept: c.keeps(c.answers)})
}

// copyAt returns the state at a revision of an opened database.
func (k knownState) copyAt(revision int64) history.Copy {
	return history.CopyOfContents(history.Contents{State: dbfile.State{File: k.File, Revision: revision}, Whole: k.report})
}

// compareWithLatest compares a survivor or a file with the latest backup, and returns its id. If their hashes
// cannot decide, it reads a small backup. One that cannot be read contradicts nothing.
func (c comparison) compareWithLatest(ctx context.Context, whole dbfile.Report) (fork history.Fork, id string) {
	latest := c.src.latest
	if latest == nil {
		return history.NoFork, ""
	}
	m := latest.from.Manifest
	if m.Revision > whole.Revision || c.history.restoredSince(m.Time, c.src.from.ClusterID) &&
		m.ClusterID != c.src.from.ClusterID { // a restore may have gone back on purpose
		return history.NoFork, ""
	}

	source := c.copyOfSource(whole)
	r := history.Relate(ctx, source, history.CopyOfStored(latest.from, whole.Revision))
	if r.NeedsDatabase() && m.Data.Bytes <= etcd.SmallDatabase {
		stored, err := c.open(ctx, latest)
		if err != nil {
			return history.NoFork, m.ID
		}
		r = history.Relate(ctx, source, stored.copyAt(stored.Revision))
	}
	return r.Fork(), m.ID
}

// isSplitOff reports whether the disk of a member lists only itself while the cluster has more members, as after
// --force-new-cluster. Its raft log cannot be compared with the others then.
func (o *observation) isSplitOff(name string) bool {
	members := len(o.healthy)
	for _, s := range o.states {
		members = max(members, len(s.Listed))
	}
	return len(o.states[name].Listed) == 1 && members > 1
}

// describeSplit returns a doubt about a member that was split off, unless it is the source or was compared, or "".
func (c comparison) describeSplit(compared string) string {
	for _, m := range c.targets() {
		if c.o.isSplitOff(m.Name) && m.Name != compared && m.Name != c.src.ID {
			return m.Name + " was a cluster of its own, and may have changes that only its disk has"
		}
	}
	return ""
}
