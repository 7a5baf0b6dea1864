// Package missed compares the running cluster with stored writes that a restore did not see.
//
// Its names can change. Programs use package requorum.
package missed

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A Comparer compares missed writes with one running cluster.
type Comparer struct {
	Cluster history.ConfiguredCluster
	Agents  func() ([]agents.Configured, error) // can be nil
	Settles bool                                // writes that the cluster has are recorded, and never compared again
}

// IsOwnHistory reports whether the running cluster is known to be the one that the stored history leads to.
func IsOwnHistory(h history.Continuity, lines []catalog.Line) bool {
	isReplaced := slices.Contains(history.SupersededClusters(lines), h.Line.ClusterID)
	return h.Line.Line != "" && !h.Line.Unconfirmed() && !h.WentBack() && !isReplaced
}

// Read returns the open writes. The line of the running cluster counts also before it is stored.
func Read(ctx context.Context, repo *repository.Repository, stored *history.History, h history.Continuity) (
	[]history.MissedWrites, error) {
	lines := stored.Lines
	if h.New {
		lines = append(slices.Clone(lines), h.Line)
	}
	return history.ReadMissed(ctx, repo, lines, stored.Snaps)
}

// Compare returns those of the open writes that the cluster lacks, or may lack.
func (c Comparer) Compare(ctx context.Context, repo *repository.Repository, finder *history.Finder,
	open []history.MissedWrites) (lacking []history.MissedWrites) {
	for _, w := range open {
		lack, member, err := c.findLack(ctx, finder, w)
		switch {
		case err != nil:
			w.Unknown = message.SafeLine(err.Error())
			lacking = append(lacking, w)
		case lack != history.MissedKeys{}:
			w.Lack = lack
			lacking = append(lacking, w)
		case c.Settles:
			recordPresent(ctx, repo, w, member)
		}
	}
	return lacking
}

// findLack returns what the cluster lacks of the writes, and its member with the highest revision.
func (c Comparer) findLack(ctx context.Context, finder *history.Finder, w history.MissedWrites) (
	lack history.MissedKeys, member etcd.MemberStatus, err error) {
	if finder.Create == nil {
		return lack, member, errors.New("there is no spool_dir")
	}

	client, err := c.Cluster.Connect(nil)
	if err != nil {
		return lack, member, err
	}
	defer client.Close()

	// A member of the replaced cluster would have the writes.
	statuses, _ := client.Status(ctx) // the error is that of ctx
	mixed := etcd.MixedClusters(statuses)
	if mixed != "" {
		return lack, member, errors.New(mixed)
	}

	serving := client.Serving(ctx, statuses)
	if len(serving) == 0 {
		return lack, member, errors.New("no member serves")
	}

	member = slices.MaxFunc(serving, func(a, b etcd.MemberStatus) int { return cmp.Compare(a.Revision, b.Revision) })
	var configured []agents.Configured
	if c.Agents != nil {
		configured, _ = c.Agents() // without an agent, every change of its keys counts
	}
	lack, err = w.Compare(ctx, finder, client, member.Endpoint, agents.Judges(configured))
	return lack, member, err
}

// recordPresent records that the cluster has the writes. If that fails, they are kept, and compared again.
func recordPresent(ctx context.Context, repo *repository.Repository, w history.MissedWrites, member etcd.MemberStatus) {
	present := history.Settlement{Line: w.Backup.Line, Revision: w.Revision, ClusterID: etcd.HexID(member.ClusterID),
		At: member.Revision}
	by := catalog.Acknowledgement{Cluster: repo.Cluster(), Time: time.Now()}
	record, err := history.NewSettlementRecord(repo.Changes().Trust, present, by)
	if err == nil {
		_ = repo.Record(ctx, record)
	}
}
