package model

import (
	"slices"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair"
)

const clusterName = "dcs"

var replaceCluster = message.Flag{Name: "--replace-healthy", Value: clusterName}

// Facts returns what a repair gathers in the world.
func (w *World) Facts(known repair.Known) diagnosis.Facts {
	f := diagnosis.Facts{Cluster: clusterName, Hosts: diagnosis.Hosts{Access: diagnosis.HostsAsked}, Gone: known.Gone,
		Started: known.Started, Stores: w.describeStores(), Unfinished: w.unfinished, Missed: w.findMissed()}
	for _, m := range w.members {
		found := w.describeMember(m)
		found.Unlisted = found.Answer != diagnosis.Serves && w.isUnlisted(m)
		f.Members = append(f.Members, found)
		if !m.isGone && m.disk != nil && len(m.disk.base) > 0 { // the journal of its restore is beside it
			f.Stores.Superseded = append(f.Stores.Superseded, w.history[:slices.Index(w.history, m.disk.cluster)]...)
		}
	}
	if w.isSeenToGoBack() {
		restore := message.Run("restore", clusterName).With(message.At("b1"), replaceCluster)
		f.WentBack = &diagnosis.WentBack{What: "the cluster went back", Backup: "b1", Revision: w.backup().revision(),
			Restore: restore.Losing("what only the running cluster has"), Accept: message.Run("lines accept", clusterName)}
		f.WaysBack = w.findWaysBack()
	}
	if name, indexes := f.EntriesToRead(); len(indexes) > 0 {
		entries := map[uint64]diagnosis.Entry{}
		for _, index := range indexes {
			entries[index] = diagnosis.Entry{Sum: uint32(w.member(name).disk.log[index-1].write)}
		}
		f.Members[slices.Index(w.members, w.member(name))].Disk.Entries = entries
	}
	return f
}

// isSeenToGoBack reports whether the newest cluster that answers lacks writes of the backup, or has not reached its
// revision, like a cluster from before a restore.
func (w *World) isSeenToGoBack() bool {
	leader := w.answeringLeader()
	if leader == nil || !w.isStoreKnown() || w.isAfterBackup(leader.disk) {
		return false
	}

	lacksWrites := len(without(w.backup().writes(), leader.disk.writes())) > 0
	return lacksWrites || leader.disk.revision() < w.backup().revision()
}

// findWaysBack lets package decide compare the disks of members that do not serve with the backup. It needs all disks.
func (w *World) findWaysBack() []message.Choice {
	idle := w.membersWith(func(m *member) bool { return !m.serves })
	if len(idle) == 0 || slices.ContainsFunc(idle, func(m *member) bool { return m.isGone }) {
		return nil
	}
	f := decide.Facts{Disks: w.rankDisks(idle), Cluster: decide.Cluster{Serving: []string{w.leader().name},
		WentBack: &decide.WentBack{Backup: *w.latest()}}}
	restore := decide.Request{Action: decide.Restore, Cluster: clusterName}
	return decide.Assess(f, restore).Commands(restore).Choices
}

func (w *World) rankDisks(members []*member) (disks []history.Disk) {
	for _, m := range members {
		if m.disk != nil {
			disks = append(disks, w.describeMember(m).Disk.Disk)
		}
	}
	history.RankDisks(disks)
	return disks
}

func (w *World) answeringLeader() *member {
	return w.newestWith(func(m *member) bool { return m.serves && m.answers() })
}

// isUnlisted reports whether the member list lacks a member. The list is unknown while several clusters answer.
func (w *World) isUnlisted(m *member) bool {
	leader := w.answeringLeader()
	isOfOther := func(o *member) bool { return o.answers() && o.disk.cluster != leader.disk.cluster }
	return leader != nil && !slices.ContainsFunc(w.members, isOfOther) && !slices.Contains(leader.disk.voters, m.name)
}

func (w *World) describeStores() (s history.HoldingsSummary) {
	switch w.store {
	case StoreCurrent, StoreOld:
		s.Latest, s.Superseded = w.latest(), slices.Clone(w.history[:slices.Index(w.history, w.backup().cluster)])
	case StoreAway, StoreQueued:
		s.Unseen = []string{"store main does not answer"}
	case StoreUnmounted:
		s.Unseen = []string{"store main is empty, or is not mounted"}
	}
	if w.isBelowMountPoint {
		s.Unseen = []string{"store main was empty at a restore"}
	}
	if w.isSecondAway {
		s.Unseen = []string{"store second does not answer"}
	}
	if w.queued != nil {
		s.Queued = map[string]int64{w.queued.cluster: w.queued.revision()}
	}
	return s
}

func (w *World) latest() *history.Backup {
	b := w.backup()
	return &history.Backup{ID: "b1", Line: b.cluster, ClusterID: b.cluster, Revision: b.revision(), RaftTerm: b.term(),
		RaftIndex: uint64(b.commit)}
}

func (w *World) describeMember(m *member) diagnosis.Member {
	found := diagnosis.Member{Name: m.name}
	if m.isGone {
		found.Disk.Why = "no route"
		return found
	}
	found.Machine = &decide.Machine{Name: "host", Running: m.runs, LastEnd: m.lastEnd, Free: new(int64(1 << 40))}
	if m.isBlocked {
		found.Machine.Free = new(int64(0))
	}
	switch {
	case m.isRefusing() && !m.admitsHost:
		found.Answer = diagnosis.Unclear
	case m.runs && !m.answers() && w.answeringLeader() != nil: // no one is asked on its own host then
		found.Answer = diagnosis.Unclear
	case m.serves:
		found.Answer = diagnosis.Serves
	case m.runs:
		found.Answer = diagnosis.NoLeader
	default:
		found.Answer = diagnosis.Closed
	}
	if m.isRefusing() {
		found.Failure = &diagnosis.Failure{What: "its certificate is not trusted", Advice: "set tls.ca", IsRefusal: true}
	} else if m.answers() {
		found.ClusterID, found.Revision = m.disk.cluster, m.disk.revision()
	}
	if m.disk == nil {
		found.Disk.State = diagnosis.NoData
		return found
	}
	found.Disk = diagnosis.Disk{State: diagnosis.Read, Disk: m.disk.describe(m.name), Voters: m.disk.voters}
	if m.runs && found.ClusterID == "" { // its database is locked, and it answers no client
		found.Disk.Log.DBIndex = 0
		if !found.Disk.IsProvenBlank() {
			found.Disk.Revision = 0
		}
	}
	if w.isStoreKnown() && w.backup().cluster == m.disk.cluster {
		found.Disk.Stored = w.backup().revision()
	}
	return found
}
