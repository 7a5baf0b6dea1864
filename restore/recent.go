package restore

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/storage/catalog"
)

// This file tells agents what the recent backups know of their programs. Programs that fail a little before etcd does
// have no registration in the newest state, and would look abandoned.

// recentTime is how long before the newest backup a registration shows that a program is still in use.
const recentTime = 24 * time.Hour

// A remindedAgent gets [agents.Known].Recent at its gate.
type remindedAgent struct {
	agents.Agent
	recent func() ([]json.RawMessage, bool)
}

func (a remindedAgent) Gate(ctx context.Context, known agents.Known) (agents.Baseline, error) {
	known.Recent = a.recent
	return a.Agent.Gate(ctx, known)
}

// remindAgents returns the configured agents for the first gate. The stores are read only if an agent asks.
func (ro *roster) remindAgents(ctx context.Context, source Source) []agents.Configured {
	if source.Kind == FromEmpty { // no backup can be read, and every agent is waited for
		return ro.Agents
	}
	read := sync.OnceValues(func() ([]catalog.AgentFacts, bool) { return ro.archive.readRecentFacts(ctx) })
	all := slices.Clone(ro.Agents)
	for i, c := range all {
		all[i].Agent = remindedAgent{c.Agent, func() (own []json.RawMessage, complete bool) {
			facts, complete := read()
			for _, f := range facts {
				if f.Name == c.Name {
					own = append(own, f.Data)
				}
			}
			return own, complete
		}}
	}
	return all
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
