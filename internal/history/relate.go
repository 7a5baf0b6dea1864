package history

import (
	"context"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/storage/catalog"
)

// A Copy is one copy of a cluster's data: a backup, a backup with a chain of changes, a disk, a file or a running
// cluster.
type Copy struct {
	Cluster Cluster
	// The copy has at least MinRevision and at most MaxRevision. They differ for a backup that was taken during writes,
	// and for a disk with log entries that its database has not applied.
	MinRevision, MaxRevision int64
	RaftTerm                 uint64 // 0 if it is unknown, or must not be compared

	manifest *catalog.Manifest // of a backup, if it was read
	stored   *Source           // of a backup, if its captured changes can be read
	contents *Contents         // of an open database
	resolve  Resolver          // nil compares host names by their text
	// compare compares the contents with an earlier copy. It is nil if they cannot be read.
	compare func(ctx context.Context, earlier Copy) Evidence
}

// CopyAt returns a copy of which only the revision and the cluster id are known. The id can be empty.
func CopyAt(clusterID string, revision int64) Copy {
	return Copy{Cluster: Cluster{ID: clusterID}, MinRevision: revision, MaxRevision: revision}
}

// CopyOfSeen returns the copy that a running cluster has reported.
func CopyOfSeen(s catalog.Seen) Copy {
	c := CopyAt(s.ClusterID, s.Revision)
	c.RaftTerm = s.RaftTerm
	return c
}

// CopyOfListed returns what the listing shows of a backup. Revision can be from after its time, DataRevision cannot.
func CopyOfListed(s catalog.Snapshot) Copy {
	return Copy{MinRevision: s.DataRevision, MaxRevision: s.Revision}
}

// CopyOfBackup returns a backup with the captured changes that continue it up to the revision reached.
func CopyOfBackup(m catalog.Manifest, reached int64) Copy {
	return Copy{Cluster: ClusterOfBackup(m), MinRevision: reached, MaxRevision: reached, manifest: &m}
}

// CopyOfFile returns a database. Its contents are compared with the backup that [dbfile.CheckOptions.Follows] named.
func CopyOfFile(cluster Cluster, report dbfile.Report) Copy {
	compare := func(_ context.Context, earlier Copy) Evidence {
		if earlier.manifest != nil && report.CompareHistory(*earlier.manifest) == dbfile.Contradicts {
			return OtherData
		}
		return NoDifference
	}
	return Copy{Cluster: cluster, MinRevision: report.Revision, MaxRevision: report.Revision, compare: compare}
}

// A RelationKind is how one copy relates to another one.
type RelationKind string

// The kinds. Same and Continues mean that no evidence contradicts them.
const (
	Unknown      RelationKind = ""              // their revisions or their contents do not decide
	Same         RelationKind = "same"          // it is at the revision of the other one
	Continues    RelationKind = "continues"     // it has the other one, and may have later writes
	Behind       RelationKind = "behind"        // it lacks something that the other one has
	Forked       RelationKind = "forked"        // it has other writes in the place of some that the other one has
	OtherCluster RelationKind = "other cluster" // their revisions cannot be compared
)

// Evidence is the fact that has decided a [Relation].
type Evidence string

// The evidence. That in lower case needs a running cluster or an open database.
const (
	NoDifference   Evidence = ""
	Returned       Evidence = "returned" // it had gone back, and is proven to have everything again
	restoredByHand Evidence = "restored by hand"
	changedUsers   Evidence = "changed users" // they differ from those of a backup, and seem to be later

	unprovenData   Evidence = "unproven data"
	unreadableData Evidence = "unreadable data"

	OtherIdentity   Evidence = "other identity"
	independentLine Evidence = "independent line" // its line was accepted, or began on other machines

	LowerRevision         Evidence = "lower revision"
	LowerTerm             Evidence = "lower raft term"
	lacksUsers            Evidence = "lacks users"
	restoredWithFewerKeys Evidence = "restored with fewer keys"
	mayLackCaptured       Evidence = "may lack captured changes"
	mayLackLostBackup     Evidence = "may lack a lost backup"
	unprovenReturn        Evidence = "unproven return"

	OtherData        Evidence = "other data"
	hadLowerRevision Evidence = "had a lower revision"
	rebuiltEmpty     Evidence = "rebuilt empty"
)

// A Relation is how one copy relates to another one, with the evidence.
type Relation struct {
	Kind     RelationKind
	Evidence Evidence
}

// WentBack reports whether the first copy lacks data of the second one, although both are of one cluster.
func (r Relation) WentBack() bool { return r.Kind == Behind || r.Kind == Forked }

// Relate returns how a relates to b. It compares the contents only if identities and numbers show no difference,
// because that costs requests. What cannot be read proves no difference.
func Relate(ctx context.Context, a, b Copy) Relation {
	r := RelateByNumbers(a, b)
	if r.Evidence != NoDifference || a.compare == nil {
		return r
	}

	switch r.Evidence = a.compare(ctx, b); r.Evidence {
	case NoDifference, Returned, restoredByHand, changedUsers:
	case unprovenData, unreadableData:
		r.Kind = Unknown
	case OtherData, hadLowerRevision, rebuiltEmpty:
		r.Kind = Forked
	default:
		r.Kind = Behind
	}
	return r
}

// RelateByNumbers is the first step of [Relate], for callers without I/O. It compares identities, revisions and raft
// terms. A cluster that was rebuilt at the addresses of another one counts as that cluster.
func RelateByNumbers(a, b Copy) Relation {
	switch match := a.resolve.Match(a.Cluster, b.Cluster); {
	case match == NoMatch, match == OtherIDs:
		return Relation{OtherCluster, OtherIdentity}
	case a.MaxRevision < b.MinRevision:
		return Relation{Behind, LowerRevision}
	case a.RaftTerm != 0 && a.RaftTerm < b.RaftTerm:
		return Relation{Behind, LowerTerm}
	case a.MinRevision < b.MaxRevision:
		return Relation{Kind: Unknown}
	case a.MaxRevision == b.MinRevision:
		return Relation{Kind: Same}
	}
	return Relation{Kind: Continues}
}
