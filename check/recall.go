package check

import (
	"context"
	"iter"
	"slices"
	"sync"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

// A recaller is an agent whose advice depends on what a silent program has last registered.
type recaller interface {
	Recalling(stored iter.Seq[[]agents.Record]) agents.Agent
}

// A recordPart returns records by the name of their agent.
type recordPart func() map[string][]agents.Record

// withRecall returns agents that can look into the stores. Nothing is read before one of them asks.
func (t Target) withRecall(ctx context.Context, r *Result, configured []agents.Configured) []agents.Configured {
	parts := sync.OnceValue(func() []recordPart { return t.listRecordParts(ctx, r, configured) })
	all := slices.Clone(configured)
	for i, c := range all {
		if a, recalls := c.Agent.(recaller); recalls {
			all[i].Agent = a.Recalling(func(yield func([]agents.Record) bool) {
				for _, read := range parts() {
					if !yield(read()[c.Name]) {
						return
					}
				}
			})
		}
	}
	return all
}

// listRecordParts returns the newest backup with its captured changes, and then earlier backups at doubling distances.
// If the newest part cannot be read, all are empty, because it may outdate the others.
func (t Target) listRecordParts(ctx context.Context, r *Result, configured []agents.Configured) []recordPart {
	if r.repo == nil { // checkBackups reports why
		return nil
	}
	newest := t.Relate(ctx, r.History, r.Survey.Statuses).Backup
	if newest.ID == "" {
		return nil
	}
	read := Result{History: r.History}
	records := t.readRecords(ctx, &read, r.repo, newest, configured)
	if len(read.Problems) > 0 {
		return nil
	}

	parts := []recordPart{func() map[string][]agents.Record { return records }}
	earlier := slices.DeleteFunc(slices.Clone(r.History.Snaps), func(s catalog.Snapshot) bool {
		return s.Failed() || s.Line != newest.Line || !s.Time.Before(newest.Time)
	})
	for distance := 1; distance <= len(earlier); distance *= 2 {
		backup := earlier[len(earlier)-distance]
		parts = append(parts, sync.OnceValue(func() map[string][]agents.Record {
			facts, _ := ReadFacts(ctx, r.repo, r.History, backup) // without them, the advice is the cautious one
			records, _ := history.AgentRecords{Backup: backup, Facts: facts}.Read(ctx, configured)
			return records
		}))
	}
	return parts
}
