package history

import (
	"context"
	"slices"

	"github.com/requorum/requorum/storage/catalog"
)

// Holdings returns what each store has.
func (h *History) Holdings() Holdings {
	snaps := slices.Clone(h.Snaps)
	catalog.Mark(snaps, h.Lines)
	return HoldingsOf(h.Backups.Stores(), snaps, h.Unlisted()).WithBuckets(h.Changes().Buckets)
}

// Summarize returns what the diagnosis needs of the stores.
func (f *Finder) Summarize(ctx context.Context) HoldingsSummary {
	facts := HoldingsSummary{Unseen: f.Holdings().Unseen(), Unlisted: f.Unlisted(),
		Superseded: SupersededClusters(f.Lines), WentBack: storeWentBack(f.Lines)}
	if len(facts.Unseen) > 0 {
		facts.Queued = f.Backups.Changes().Queue.Ends(ctx)
	}
	latest, _, err := catalog.Find(f.Lines, f.Snaps, "latest", f.Now)
	if err != nil {
		return facts
	}

	// A later backup can be that of the other cluster.
	fork := f.Writers(ctx, WriterSearch{list: f.Captured}).Fork
	if fork != nil && fork.Base.ID != "" {
		latest = fork.Base
	}

	facts.Latest = &Backup{ID: latest.ID, Line: latest.Line, Time: latest.Time, Revision: latest.Revision}
	if m, err := f.Manifest(ctx, latest); err == nil {
		*facts.Latest = BackupOf(m)
	} else if i := slices.IndexFunc(f.Lines, func(l catalog.Line) bool { return l.Line == latest.Line }); i >= 0 {
		facts.Latest.ClusterID = f.Lines[i].ClusterID
	}
	return facts
}
