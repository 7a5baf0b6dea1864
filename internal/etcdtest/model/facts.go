package model

import (
	"slices"

	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/history/holdings"
	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/recovery/repair"
	"github.com/requorum/requorum/internal/text/advice"
)

const clusterName = "dcs"

// Facts returns what a repair gathers in the world.
func (w *World) Facts(known repair.Known) diagnosis.Facts {
	f := diagnosis.Facts{Cluster: clusterName, Hosts: diagnosis.Hosts{Access: diagnosis.HostsAsked}, Gone: known.Gone,
		Started: known.Started, Stores: w.describeStores(), Unfinished: w.unfinished}
	for _, m := range w.members {
		f.Members = append(f.Members, w.describeMember(m))
		if !m.isGone && m.disk != nil && len(m.disk.base) > 0 { // the journal of its restore is beside it
			f.Stores.Superseded = append(f.Stores.Superseded, w.history[:slices.Index(w.history, m.disk.cluster)]...)
		}
	}
	if leader := w.leader(); leader != nil && w.isStoreKnown() && len(w.lacks(w.backup.writes())) > 0 {
		f.WentBack = &diagnosis.WentBack{What: "the cluster went back", Backup: "b1", Revision: w.backup.revision(),
			Restore: advice.Run("restore", clusterName).With(advice.At("b1")), Accept: advice.Run("lines accept", clusterName)}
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

func (w *World) describeStores() (s holdings.Summary) {
	switch w.store {
	case StoreCurrent, StoreOld:
		s.Latest, s.Superseded = w.latest(), slices.Clone(w.history[:slices.Index(w.history, w.backup.cluster)])
	case StoreAway, StoreQueued:
		s.Unseen = []string{"store main does not answer"}
	case StoreUnmounted:
		s.Unseen = []string{"store main is empty, or is not mounted"}
	}
	if w.queued != nil {
		s.Queued = map[string]int64{w.queued.cluster: w.queued.revision()}
	}
	return s
}

func (w *World) latest() *lineage.Backup {
	b := w.backup
	return &lineage.Backup{ID: "b1", Line: b.cluster, ClusterID: b.cluster, Revision: b.revision(), RaftTerm: b.term(),
		RaftIndex: uint64(b.commit)}
}

func (w *World) describeMember(m *member) diagnosis.Member {
	found := diagnosis.Member{Name: m.name}
	if leader := w.leader(); leader != nil && !m.serves {
		found.Unlisted = !slices.Contains(leader.disk.voters, m.name)
	}
	if m.isGone {
		found.Disk.Why = "no route"
		return found
	}
	found.Machine = &decide.Machine{Name: "host", Running: m.runs, LastEnd: m.lastEnd, Free: new(int64(1 << 40))}
	if m.isBlocked {
		found.Machine.Free = new(int64(0))
	}
	switch {
	case m.serves:
		found.Answer = diagnosis.Serves
	case m.runs:
		found.Answer = diagnosis.NoLeader
	default:
		found.Answer = diagnosis.Closed
	}
	if m.refuses && m.runs {
		found.Failure = &diagnosis.Failure{What: "its certificate is not trusted", Advice: "set tls.ca", IsRefusal: true}
	} else if m.serves {
		found.ClusterID, found.Revision = m.disk.cluster, m.disk.revision()
	}
	if m.disk == nil {
		found.Disk.State = diagnosis.NoData
		return found
	}
	found.Disk = diagnosis.Disk{State: diagnosis.Read, Disk: m.disk.describe(m.name), Voters: m.disk.voters}
	if m.runs && found.ClusterID == "" { // its database is locked, and it answers no client
		found.Disk.Revision, found.Disk.Log.DBIndex = 0, 0
	}
	if w.isStoreKnown() && w.backup.cluster == m.disk.cluster {
		found.Disk.Stored = w.backup.revision()
	}
	return found
}
