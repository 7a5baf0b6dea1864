package restore

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/storage/catalog"
)

// listsMembers reports whether the manifest lists the members of the source's cluster. If not, only the database does.
func (s *databaseSource) listsMembers() bool {
	return s.from.Manifest != nil && len(s.from.Manifest.Members) > 0
}

// refuseForeign refuses to replace this cluster's data by another cluster's. It compares the members of the source's
// cluster with the configured ones. If they share no address, it compares them with those on the members' disks and in
// the backups.
func (r *restoration) refuseForeign(
	ctx context.Context, history *storedHistory, o *observation, src *databaseSource, members []identity.Member,
) []agents.Refusal {
	installs := src.Kind == "store" || src.Kind == "file" // all other kinds are the members' own data
	if !installs || r.OtherCluster || r.Elsewhere != nil || r.Sandbox {
		return nil
	}
	c := identity.Cluster{Where: "in file " + src.ID, Members: members}
	if src.Kind == "store" {
		c.Where, c.ID = "in backup "+src.ID, src.from.ClusterID
	}
	f := r.findForeign(ctx, history, o, c, src.Line)
	if f == nil {
		return nil
	}
	return []agents.Refusal{f.Refusal(r.Cluster)}
}

// findForeign is [identity.History.FindForeign] with what the configuration and the disks contain.
func (r *restoration) findForeign(
	ctx context.Context, history *storedHistory, o *observation, c identity.Cluster, line string,
) *identity.Finding {
	e := r.evidence(ctx, o)
	e.Source = c
	h := identity.History{Backups: r.backupRepository(), Lines: history.lines, Snaps: history.snaps}
	return h.FindForeign(ctx, e, line)
}

// newestOwnManifest returns the manifest of the newest backup of this cluster that is newer than after. It skips
// backups of another cluster under the same name. It returns nil if there is none, or if it cannot be read.
func (r *restoration) newestOwnManifest(ctx context.Context, history *storedHistory, o *observation,
	after time.Time) *catalog.Manifest {
	foreign := map[string]bool{} // by line
	for _, l := range history.lines {
		foreign[l.Line] = l.Source == catalog.LineImport
	}
	for {
		newest := catalog.Snapshot{Time: after}
		for _, s := range history.snaps {
			if !foreign[s.Line] && s.Time.After(newest.Time) {
				newest = s
			}
		}
		if newest.ID == "" {
			return nil
		}
		m, err := r.backupRepository().Manifest(ctx, newest)
		if err != nil {
			return nil
		}
		if r.findForeign(ctx, history, o, identity.Stored(m), newest.Line) == nil {
			return &m
		}
		foreign[newest.Line] = true
	}
}

// refuseForeignDisk refuses to add a host to a cluster if its disk belongs to another cluster, which may still need it.
func (r *restoration) refuseForeignDisk(ctx context.Context, o *observation, joined identity.Cluster) []agents.Refusal {
	e := r.evidence(ctx, o)
	e.Source, e.Configured = joined, nil // most of the configured members are in the cluster
	f := identity.Find(identity.Compare(e), identity.Foreign)
	if r.OtherCluster || f == nil {
		return nil
	}
	return []agents.Refusal{{
		What: "the host is another cluster's: " + f.What,
		Risk: "its etcd is stopped, and that cluster loses a member; correct the member's host and data_dir",
		Flag: "--other-cluster",
	}}
}

// evidence returns what the configuration and the members' disks contain about the cluster.
func (r *restoration) evidence(ctx context.Context, o *observation) identity.Evidence {
	e := identity.Evidence{Resolve: identity.Lookup(ctx)}
	for _, m := range r.Members {
		e.Configured = append(e.Configured, identity.Member{Name: m.Name, PeerURLs: []string{m.PeerURL}})
	}
	for _, name := range slices.Sorted(maps.Keys(o.states)) {
		c := identity.Cluster{Where: "on the disk of " + name}
		for _, m := range o.states[name].Listed {
			c.Members = append(c.Members, identity.Member{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs})
		}
		if len(c.Members) > 0 {
			e.Members = append(e.Members, c)
		}
	}
	return e
}

// listedIn returns the members that a database lists.
func listedIn(report dbfile.Report) (members []identity.Member) {
	for _, m := range report.Members {
		members = append(members, identity.Member{ID: cluster.HexID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs})
	}
	return members
}

// compareHistory compares the cluster that serves with its backups.
func (r *restoration) compareHistory(ctx context.Context, o *observation) identity.Continuity {
	if len(o.healthy) == 0 || r.Elsewhere != nil {
		return identity.Continuity{}
	}
	c, err := r.Connect(o.healthy)
	if err != nil {
		return identity.Continuity{Unknown: true}
	}
	defer func() { _ = c.Close() }() // only reads
	return identity.CompareHistory(ctx, c, o.statuses, r.Repository, r.Now())
}
