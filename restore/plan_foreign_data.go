package restore

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// listsMembers reports whether the manifest lists the members of the source's cluster. If not, only the database does.
func (s *databaseSource) listsMembers() bool {
	return s.from.Manifest != nil && len(s.from.Manifest.Members) > 0
}

// addForeign adds to the facts whether the source, which lists these members, is another cluster's. If they share no
// address with the configured ones, it compares them with those on the members' disks and in the backups.
func (ga *gatherer) addForeign(ctx context.Context, g *planInputs, members []history.Member) {
	src := g.src
	c := history.Cluster{Where: "in file " + src.ID, Members: members}
	switch src.Kind {
	case history.KindFile:
	case history.KindStore:
		c.Where, c.ID = "in backup "+src.ID, src.from.ClusterID
	default: // the members' own data
		return
	}
	g.facts.Source.Foreign = ga.describeForeign(ctx, g, c, src.Line)
}

// describeForeign returns what shows that a copy is of another cluster, or "". It then adds this cluster's own newest
// backup to the facts.
func (ga *gatherer) describeForeign(ctx context.Context, g *planInputs, c history.Cluster, line string) string {
	if ga.OtherCluster || ga.Elsewhere != nil || ga.Sandbox {
		return ""
	}
	found := ga.findForeign(ctx, g.history, g.o, c, line)
	if found == nil {
		return ""
	}
	if m := ga.newestOwnManifest(ctx, g.history, g.o, time.Time{}); m != nil {
		g.facts.Stores.Own = new(ga.archive.withReadableChanges(ctx, g.history, ga.archive.backupOf(*m), m.Snapshot()))
	}
	return found.What
}

// findForeign is [history.History.FindForeign] with what the configuration and the disks contain.
func (ga *gatherer) findForeign(
	ctx context.Context, stored *storedHistory, o *observation, c history.Cluster, line string,
) *history.Mismatch {
	e := ga.fleet.evidence(ctx, o)
	e.Source = c
	return stored.FindForeign(ctx, e, line)
}

// newestOwnManifest returns the manifest of the newest backup of this cluster that is newer than after. It skips
// backups of another cluster under the same name. It returns nil if there is none, or if it cannot be read.
func (ga *gatherer) newestOwnManifest(ctx context.Context, stored *storedHistory, o *observation,
	after time.Time) *catalog.Manifest {
	foreign := stored.importLines()
	for {
		newest := catalog.Snapshot{Time: after}
		for _, s := range stored.Snaps {
			if !foreign[s.Line] && s.Time.After(newest.Time) {
				newest = s
			}
		}
		if newest.ID == "" {
			return nil
		}
		m, err := stored.Manifest(ctx, newest)
		if err != nil {
			return nil
		}
		if ga.findForeign(ctx, stored, o, history.ClusterOfBackup(m), newest.Line) == nil {
			return &m
		}
		foreign[newest.Line] = true
	}
}

// describeForeignDisk returns what shows that a disk is of another cluster than the one that it is to join, or "".
func (fl *fleet) describeForeignDisk(ctx context.Context, o *observation, joined history.Cluster) string {
	e := fl.evidence(ctx, o)
	e.Source, e.Configured = joined, nil // most of the configured members are in the cluster
	if found := history.FindMismatch(history.FindMismatches(e), history.MismatchForeign); found != nil {
		return found.What
	}
	return ""
}

// isEmptySuccessor reports whether the old machines are fenced, and the etcd of a member has never had a key. A package
// has started it on a new machine, so its disk shows nothing about the cluster.
func (fl *fleet) isEmptySuccessor(ctx context.Context, o *observation, name string) bool {
	i := slices.IndexFunc(fl.Members, func(m hostapi.Placed) bool { return m.Name == name })
	if i < 0 || len(fl.answers.Fenced) == 0 {
		return false
	}

	member := fl.Members[i]
	answered := slices.IndexFunc(o.statuses, func(s etcd.MemberStatus) bool {
		return s.Endpoint == member.ClientURL && s.Err == nil
	})
	if answered >= 0 {
		return o.statuses[answered].Revision == 1
	}
	return o.hasKeylessDisk(ctx, member)
}

// hasKeylessDisk reports whether the disk of a member is proven never to have had a key. It reads each disk once.
func (o *observation) hasKeylessDisk(ctx context.Context, m hostapi.Placed) bool {
	if isKeyless, wasRead := o.keyless[m.Name]; wasRead {
		return isKeyless
	}

	s, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Log: true})
	if o.keyless == nil {
		o.keyless = map[string]bool{}
	}
	o.keyless[m.Name] = err == nil && s.Log != nil && history.RaftLog(*s.Log).HasNeverHadKeys()
	return o.keyless[m.Name]
}

// evidence returns what the configuration and the members' disks contain about the cluster.
func (fl *fleet) evidence(ctx context.Context, o *observation) history.ClusterEvidence {
	e := history.ClusterEvidence{Resolve: history.SystemResolver(ctx)}
	for _, m := range fl.Members {
		e.Configured = append(e.Configured, history.Member{Name: m.Name, PeerURLs: []string{m.PeerURL}})
	}
	for _, name := range slices.Sorted(maps.Keys(o.states)) {
		listed := o.states[name].Listed
		if len(listed) == 0 || fl.isEmptySuccessor(ctx, o, name) {
			continue
		}

		c := history.Cluster{Where: "on the disk of " + name}
		for _, m := range listed {
			c.Members = append(c.Members, history.Member{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs})
		}
		e.Members = append(e.Members, c)
	}
	return e
}

// listedIn returns the members that a database lists.
func listedIn(report dbfile.Report) (members []history.Member) {
	for _, m := range report.Members {
		members = append(members, history.Member{ID: etcd.HexID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs})
	}
	return members
}
