package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history/agentrecords"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/storage/catalog"
)

// This file tells agents what the recent backups know of their programs. Programs that fail a little before etcd does
// have no registration in the newest state, and would look abandoned.

// recentTime is how long before the newest backup a registration shows that a program is still in use.
const recentTime = 24 * time.Hour

// A remindedAgent gets more of [agents.Known] at its gate than the keys.
type remindedAgent struct {
	agents.Agent
	known agents.Known
}

func (a remindedAgent) Gate(ctx context.Context, known agents.Known) (agents.Baseline, error) {
	known.Recent, known.Time, known.PatroniNodes = a.known.Recent, a.known.Time, a.known.PatroniNodes
	known.Gone = a.known.Gone
	return a.Agent.Gate(ctx, known)
}

// remindAgents returns the configured agents for the first gate. The stores are read only if an agent asks.
func (ro *roster) remindAgents(ctx context.Context, plan *Plan) []agents.Configured {
	read := sync.OnceValues(func() ([]catalog.AgentFacts, bool) { return ro.archive.readRecentFacts(ctx) })
	all := slices.Clone(ro.Agents)
	for i, c := range all {
		known := agents.Known{Time: plan.Source.Time, PatroniNodes: ro.AgentOptions.PatroniNodes,
			Gone: slices.Collect(maps.Values(ro.goneMachines(plan)))}
		known.Recent = func() (own []json.RawMessage, complete bool) {
			facts, complete := read()
			for _, f := range facts {
				if f.Name == c.Name {
					own = append(own, f.Data)
				}
			}
			return own, complete
		}
		if plan.Source.Kind == FromEmpty { // no backup can be read, and every agent is waited for
			known.Recent = nil
		}
		all[i].Agent = remindedAgent{c.Agent, known}
	}
	if plan.Request.At == "" || plan.Source.Line == "" { // no later state of the source's history is stored
		return all
	}
	return agentrecords.Attach(all, func() map[string][]agents.Record {
		records, err := ro.archive.readLastRecords(ctx, plan.Source.Line, ro.Agents)
		if err != nil {
			plan.Notes = append(plan.Notes, "the agents are not compared with all that was stored after this state: "+
				err.Error())
		}
		return records
	})
}

// readLastRecords returns what the last backup of a line, and the changes after it, have recorded of the agents.
func (ar *archive) readLastRecords(ctx context.Context, line string, configured []agents.Configured) (
	map[string][]agents.Record, error,
) {
	repo := ar.backupRepository()
	snaps, err := repo.Snapshots(ctx)
	snaps = slices.DeleteFunc(slices.Clone(snaps), func(s catalog.Snapshot) bool { return s.Line != line || s.Failed() })
	if len(snaps) == 0 {
		return nil, err
	}
	last := slices.MaxFunc(snaps, func(a, b catalog.Snapshot) int { return cmp.Compare(a.Revision, b.Revision) })
	facts, errFacts := ar.readFacts(ctx, last)
	lines, _ := repo.Lines(ctx) // the plan names the stores that do not answer
	records, err := agentrecords.Source{Backup: last, Facts: facts, Create: ar.spool.createTemp,
		Captured: changes.Of(repo).WithQueue().List(ctx, lines, last.Revision)}.Read(ctx, configured)
	return records, errors.Join(errFacts, err)
}

// readRecentFacts returns the facts of the newest backup, of the 2nd, the 4th and so on, and of the oldest recent one.
// complete is false if they cannot be read, or if there is no backup.
func (ar *archive) readRecentFacts(ctx context.Context) (all []catalog.AgentFacts, complete bool) {
	snaps, err := ar.backupRepository().Snapshots(ctx)
	if len(snaps) == 0 {
		return nil, false
	}
	snaps = slices.SortedFunc(slices.Values(snaps), func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	since := snaps[0].Time.Add(-recentTime)
	snaps = slices.DeleteFunc(snaps, func(s catalog.Snapshot) bool { return s.Time.Before(since) })
	complete = err == nil // another store may have newer ones
	for n := 1; n < 2*len(snaps); n *= 2 {
		facts, err := ar.readFacts(ctx, snaps[min(n, len(snaps))-1])
		all, complete = append(all, facts.Agents...), complete && err == nil
	}
	return all, complete
}

// readFacts returns the facts of a backup.
func (ar *archive) readFacts(ctx context.Context, snap catalog.Snapshot) (catalog.Facts, error) {
	repo, hasFacts := ar.backupRepository().(interface {
		Facts(context.Context, catalog.Snapshot, catalog.Manifest) (catalog.Facts, error)
	})
	if !hasFacts {
		return catalog.Facts{}, errors.ErrUnsupported
	}
	m, err := ar.backupRepository().Manifest(ctx, snap)
	if err != nil {
		return catalog.Facts{}, err
	}
	return repo.Facts(ctx, snap, m)
}
