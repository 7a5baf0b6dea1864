// This file compares the running cluster with stored writes that a restore did not see.

package check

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

// findMissed sets the missed writes that the cluster lacks in the facts. If the facts have the open writes already,
// they are not compared again.
func (t Target) findMissed(ctx context.Context, repo *repository.Repository, finder *history.Finder,
	h history.Continuity, c *Result) {
	if !isOwnHistory(h, finder.Lines) {
		return
	}

	open, err := readMissed(ctx, repo, finder.History, h)
	if !slices.EqualFunc(open, c.Facts.Missed, func(a, b history.MissedWrites) bool { return a.ID() == b.ID() }) {
		c.Facts.Missed = t.compareMissed(ctx, repo, finder, open)
	}
	c.isSearchCut = c.isSearchCut || err != nil

	switch {
	case err == nil && h.Line.Sight != nil: // this was the comparison of the rebuilt cluster
		c.Facts.Stores.Unproven = ""
	case err != nil && finder.Unlisted() == nil: // a store that does not answer is reported once, with the backups
		c.Facts.Stores.Unproven = "the captured changes from before a restore cannot be listed"
		c.add(findingOfError(message.UnknownSeverity, ProblemStores, "changes from before a restore", err))
	}
}

// findEmptyStores adds the stores that only seem to be back, because a restore has written to their mount points.
func (t Target) findEmptyStores(ctx context.Context, repo *repository.Repository, lines []catalog.Line, c *Result) {
	c.Facts.EmptyStores = history.FindEmptyStores(ctx, repo, lines)
	for _, e := range c.Facts.EmptyStores {
		c.Facts.Stores.Unseen = append(c.Facts.Stores.Unseen, e.String())
	}

	if t.Repair == nil { // a repair prints all that was not compared
		c.add(judgeEmptyStores(c.Facts)...)
	}
}

// isOwnHistory reports whether the running cluster is known to be the one that the stored history leads to.
func isOwnHistory(h history.Continuity, lines []catalog.Line) bool {
	isReplaced := slices.Contains(history.SupersededClusters(lines), h.Line.ClusterID)
	return h.Line.Line != "" && !h.Line.Unconfirmed() && !h.WentBack() && !isReplaced
}

// readMissed returns the open writes. The line of the running cluster counts also before it is stored.
func readMissed(ctx context.Context, repo *repository.Repository, stored *history.History, h history.Continuity) (
	[]history.MissedWrites, error) {
	lines := stored.Lines
	if h.New {
		lines = append(slices.Clone(lines), h.Line)
	}
	return history.ReadMissed(ctx, repo, lines, stored.Snaps)
}

// ListMissed returns the writes that restores have missed and that are not settled, without comparing them. With an
// error, there can be more.
func (t Target) ListMissed(ctx context.Context, repo *repository.Repository) ([]history.MissedWrites, error) {
	stored := history.Load(ctx, repo)
	open, err := readMissed(ctx, repo, stored, t.history(ctx, stored, nil))
	return open, errors.Join(stored.Unlisted(), err)
}

// SettleMissed records the missed writes that the cluster has. [Run] reports the others.
func (t Target) SettleMissed(ctx context.Context, repo *repository.Repository) {
	finder := t.newFinder(history.Load(ctx, repo))
	defer finder.Close()

	// The cluster of a restore looks unrecorded until the run opens its line, which it does before it ends its hold.
	if len(finder.Holds) == 0 {
		t.Settles = true
		t.findMissed(ctx, repo, finder, t.history(ctx, finder.History, nil), new(Result))
	}
}

// SettleAfterBackup records the missed writes that the cluster of a new backup has, before clients change the keys that
// prove it. [Run] reports the others.
func (t Target) SettleAfterBackup(ctx context.Context, repo *repository.Repository, m catalog.Manifest) {
	if t.HasNoEndpoints || m.Revision < catalog.RestoreRaise {
		return
	}

	h := history.Load(ctx, repo)
	if line, _ := h.Line(m.Line); h.LinesErr == nil && line.Sight != nil {
		t.SettleMissed(ctx, repo)
	}
}

// compareMissed returns those of the open writes that the cluster lacks, or may lack.
func (t Target) compareMissed(ctx context.Context, repo *repository.Repository, finder *history.Finder,
	open []history.MissedWrites) (lacking []history.MissedWrites) {
	for _, w := range open {
		lack, member, err := t.findLack(ctx, finder, w)
		switch {
		case err != nil:
			w.Unknown = message.SafeLine(err.Error())
			lacking = append(lacking, w)
		case lack != history.MissedKeys{}:
			w.Lack = lack
			lacking = append(lacking, w)
		case t.Settles:
			recordPresent(ctx, repo, w, member)
		}
	}
	return lacking
}

// findLack returns what the cluster lacks of the writes, and its member with the highest revision.
func (t Target) findLack(ctx context.Context, finder *history.Finder, w history.MissedWrites) (
	lack history.MissedKeys, member etcd.MemberStatus, err error) {
	if finder.Create == nil {
		return lack, member, errors.New("there is no spool_dir")
	}

	client, err := t.Connect(nil)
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
	if t.Agents != nil {
		configured, _ = t.Agents() // without an agent, every change of its keys counts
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
