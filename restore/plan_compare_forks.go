package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/effect"
	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/history/state"
)

// This file finds the disks and backups that seem to be behind a source, but are of another history.

// findForkedDisk returns the first disk that has another history than the source. Without one, it returns own, with a
// doubt if a comparison could not decide.
func (c comparison) findForkedDisk(ctx context.Context, own knownState, disks []lineage.Disk) knownState {
	for i, s := range disks {
		if s.Passed == lineage.Outvoted && s.Name != c.src.ID {
			own.doubt = s.Name + " has other data at the same raft index, and was outvoted"
		}
		if c.src.Kind == "survivor" && c.src.ID == s.Name || s.IsBlank() ||
			s.Passed != "" && s.Passed != lineage.Lacking || slices.ContainsFunc(disks[:i], s.HasHashOf) {
			continue
		}
		isSuspect := c.isSuspect(s, disks[0]) || c.isOutrun(s, s.Log.DBIndex, s.Revision, own.report, disks)
		switch {
		case isSuspect:
		case s.Log.ClusterID != c.src.from.ClusterID:
			if s.Log.ClusterID != "" && c.src.from.ClusterID != "" {
				own.doubt = cmp.Or(own.doubt, "the disk of "+s.Name+" has another cluster id, and was not compared")
			}
			continue
		case s.Log.DBBytes > cluster.SmallDatabase:
			isAbreast := slices.ContainsFunc(disks[:i], s.IsPeer) || slices.ContainsFunc(disks[:i], s.EndedWith)
			if c.src.Kind != state.KindStore && (!isAbreast || c.disks.lacksWritesOf(ctx, disks[0], s)) {
				own.doubt = cmp.Or(own.doubt, "the disk of "+s.Name+" stopped earlier, and is too large to be compared")
			}
			continue
		}
		known, fork, err := c.compareDisk(ctx, s, disks, own.report, isSuspect)
		index, revision := known.report.ConsistentIndex, known.Revision
		if m := c.src.from.Manifest; s.Log.Term < c.src.Term || m != nil && s.Log.Term < m.RaftTerm {
			// A later leader may have replaced the end of its log.
			index, revision = s.Log.DBIndex, s.Revision
		}
		switch {
		case err != nil:
			own.doubt = fmt.Sprintf("the disk of %s could not be compared: %v", s.Name, err)
		case fork == effect.PossibleFork && i == 0 && isSuspect && s.Log.ClusterID != c.src.from.ClusterID &&
			s.Log.ClusterID != "" && c.src.Kind == state.KindStore, // an earlier cluster has run again
			fork == effect.ProvenFork, c.isOutrun(s, index, revision, own.report, disks):
			known.forked = s.Name
			return known
		case fork == effect.PossibleFork:
			own.doubt = decide.DescribePossibleFork("the disk of " + s.Name)
		}
	}
	return own
}

// isSuspect reports whether a disk shows a sign of another history than the source and the best disk. An earlier state
// of the source's history was not written to later. A vote can be, a moment after the others.
func (c comparison) isSuspect(s, best lineage.Disk) bool {
	last := findLastRestore(c.groundwork).Source
	if s.Name == best.Name && c.src.Kind == state.KindStore && s.Log.ClusterID != c.src.from.ClusterID &&
		last.Kind != "" && s.Revision > last.Revision {
		return true // it has returned, with more than the last restore has installed
	}
	return s.Log.Written.After(c.src.Time.Add(time.Second)) || c.o.isSplitOff(s.Name) || c.o.isSplitOff(best.Name) ||
		s.HasOtherLog(best)
}

// isOutrun reports whether the source has a revision that a disk cannot reach, although each raft entry can add one.
// The disk has a revision at a raft index. If a third member confirms the source, only the disk is wrong.
func (c comparison) isOutrun(s lineage.Disk, index uint64, revision int64, source dbfile.Report,
	all []lineage.Disk) bool {
	origin := c.src.ID
	if m := c.src.from.Manifest; m != nil && m.Member != nil {
		origin = m.Member.Name
	}
	confirms := func(o lineage.Disk) bool {
		return o.Passed == "" && o.Name != s.Name && o.Name != origin && o.Revision > revision
	}
	return len(c.o.healthy) == 0 && c.src.Captured == 0 && // captured changes have no raft index
		s.Log.ClusterID != "" && s.Log.ClusterID == c.src.from.ClusterID &&
		!slices.ContainsFunc(all, confirms) &&
		revision+int64(source.ConsistentIndex-min(source.ConsistentIndex, index)) < source.Revision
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
	isAhead := func(s lineage.Disk) bool { return s.Revision > own.Revision }
	found := c.findForkedDisk(ctx, own, slices.DeleteFunc(c.disks.stopped(ctx, c.o), isAhead))
	if found.forked != "" {
		return "the disk of " + found.forked + " is of another history, and what only it has is not restored"
	}
	return found.doubt
}

// compareDisk compares a disk with the source, which whole describes. The log of a member that stopped before the
// others can end with entries that no one has committed, so only its database proves a fork, unless it is suspect.
func (c comparison) compareDisk(ctx context.Context, s lineage.Disk, all []lineage.Disk, whole dbfile.Report,
	isSuspect bool) (known knownState, fork effect.Fork, err error) {
	if known, err = c.open(ctx, c.disks.survivorSource(c.history, s, all)); err != nil {
		return known, fork, err
	}
	compare := func(revision int64) (effect.Fork, error) {
		if revision > whole.Revision || revision < known.report.CompactRevision {
			return effect.PossibleFork, nil
		}
		return effect.FindFork(ctx, dbfile.State{File: known.File, Revision: revision}, c.own, whole.CompactRevision,
			c.keeps(c.answers))
	}
	fork, err = compare(known.Revision)
	if fork == effect.ProvenFork && !isSuspect && s.Revision < known.Revision && len(c.Members) > 1 {
		fork, err = compare(s.Revision)
		fork = max(fork, effect.PossibleFork)
	}
	return known, fork, err
}

// compareWithLatest compares a survivor or a file with the latest backup, and returns its id. If their hashes
// cannot decide, it reads a small backup. One that cannot be read contradicts nothing.
func (c comparison) compareWithLatest(ctx context.Context, whole dbfile.Report) (fork effect.Fork, id string) {
	latest := c.src.latest
	if latest == nil {
		return effect.NoFork, ""
	}
	m := latest.from.Manifest
	if m.Revision > whole.Revision || c.history.restoredSince(m.Time, c.src.from.ClusterID) &&
		m.ClusterID != c.src.from.ClusterID { // a restore may have gone back on purpose
		return effect.NoFork, ""
	}
	switch byHash := whole.CompareHistory(*m); {
	case byHash == dbfile.Contradicts, whole.MissedAuthEnable(*m), latest.from.IsContradicted(ctx, c.own.File, whole),
		c.src.Term > 0 && c.src.Term < m.RaftTerm && whole.HasEarlierAccess(*m): // it has missed a leader
		fork = effect.ProvenFork
	case latest.Revision > whole.Revision: // the captured changes go further
	case (byHash == dbfile.Unknown || m.AuthHash != whole.AuthHash) && m.Data.Bytes <= cluster.SmallDatabase:
		if stored, err := c.open(ctx, latest); err == nil {
			if fork, err = effect.FindFork(ctx, stored.State, c.own, whole.CompactRevision, c.keeps(c.answers)); err != nil {
				fork = effect.PossibleFork
			}
		}
	case whole.LacksUsers(*m, c.src.ID):
		fork = effect.ProvenFork
	case m.AuthRevision > max(1, whole.AuthRevision), byHash == dbfile.Unknown:
		fork = effect.PossibleFork
	}
	return fork, m.ID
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
