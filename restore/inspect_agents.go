package restore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// An agentSet has the agents of a run, and asks them for its plan.
type agentSet struct {
	*call
	fleet   *fleet
	archive *storedBackups
}

// selection returns the keys without a lease that the agents read.
func (as *agentSet) selection() dbfile.Select {
	s := dbfile.Select(agents.Selection(as.Agents))
	if as.Finder != nil {
		s.Prefixes = append(s.Prefixes, as.Finder.Select().Prefixes...)
	}
	return s
}

// agentsOf returns the configured agents, and those that a plan has found.
func (as *agentSet) agentsOf(plan *Plan) (all []agents.Configured) {
	for _, c := range as.Agents {
		if d, discovers := c.Agent.(agents.Discoverer); discovers {
			found, others := d.Planned(plan.Gate)
			all, c.Agent = append(all, found...), others
		}
		all = append(all, c)
	}
	if as.Finder != nil {
		all = append(all, as.Finder.Planned(plan.Gate)...)
	}
	return all
}

// discoverAgents returns agents for the programs in a source that are not configured.
func (as *agentSet) discoverAgents(source agents.Reader) (found []agents.Configured) {
	for _, c := range as.Agents {
		if d, discovers := c.Agent.(agents.Discoverer); discovers {
			found = append(found, d.Discover(source, as.agentOptions())...)
		}
	}
	return found
}

// recallAgents returns agents for the programs in the newest backup that are not configured. If that backup cannot be
// read, none are known.
func (as *agentSet) recallAgents(ctx context.Context, h *history.History) []agents.Configured {
	newest, exists := catalog.Newest(h.Snaps)
	if !exists {
		return nil
	}
	facts, _ := as.archive.readFacts(ctx, newest) // etcd can be started without its backups
	return agents.Recall(as.Agents, facts)
}

// heldAgents returns the agents that were asked, and whose programs supply keys.
func (as *agentSet) heldAgents(plan *Plan) []agents.Configured {
	return slices.DeleteFunc(slices.Clone(as.agentsOf(plan)), func(c agents.Configured) bool {
		_, seeds := c.Agent.(agents.Seeder)
		return !seeds || len(plan.Gate[c.Name].Data) == 0
	})
}

// unusedSettings returns the scopes for which the operator gives settings that the plan does not have.
func (as *agentSet) unusedSettings(plan *Plan) []string {
	planned, given := slices.Collect(maps.Values(plan.Source.Keys)), as.PatroniConfig
	return slices.DeleteFunc(slices.Sorted(maps.Keys(given)), func(scope string) bool {
		i := slices.IndexFunc(planned, func(value []byte) bool { return bytes.Equal(value, given[scope]) })
		if i >= 0 {
			planned = slices.Delete(planned, i, i+1) // two scopes can have the same file
		}
		return i >= 0
	})
}

// A keeper is an agent whose primary can continue without etcd. Its methods use only Live and Change of their argument.
type keeper interface {
	// WhyNotKept returns why Keep would not help, or "". It changes nothing.
	WhyNotKept(context.Context, agents.Restored) string
	// Keep returns when etcd may be stopped. It may be repeated.
	Keep(context.Context, agents.Restored) error
	// EndKeeping undoes a Keep of any process. Without one, it changes nothing.
	EndKeeping(context.Context, agents.Restored) error
}

// keepersOf returns the keepers by the names of their agents.
func keepersOf(configured []agents.Configured) map[string]keeper {
	keepers := map[string]keeper{}
	for _, c := range configured {
		if k, ok := c.Agent.(keeper); ok {
			keepers[c.Name] = k
		}
	}
	return keepers
}

// The following functions decide whether an unfinished run still fits the agents that it must hold.

// checkHeldAgents returns an error if an unfinished run holds agents that are no longer configured. No command may
// continue or replace it then: the hold would be lost, or stay for ever. Putting its dirs back needs no agent.
func (as *agentSet) checkHeldAgents(plan *Plan) error {
	missing := map[string]bool{}
	for _, e := range plan.Edits {
		if e.Action == "write" && len(plan.Gate[e.Agent].Data) > 0 {
			missing[e.Agent] = true
		}
	}
	for _, c := range as.agentsOf(plan) {
		delete(missing, c.Name)
	}
	if len(missing) == 0 || !plan.mayHold() {
		return nil
	}
	return fmt.Errorf("run %s is unfinished and holds %s, which this configuration lacks. Nothing was changed: add that "+
		"to the agents of cluster %s again, and repeat the command", plan.Run,
		nameSome(slices.Sorted(maps.Keys(missing))), as.Cluster)
}

// mustBeHeld reports whether etcd must not open without a hold for a configured agent.
func mustBeHeld(c agents.Configured) bool {
	_, isConfigured := c.Agent.(agents.Reporter)
	return isConfigured && c.Kind == "patroni"
}

// addedAgents names the agents that must be held, and were configured after the plan, or returns "".
func (as *agentSet) addedAgents(plan *Plan) string {
	var names []string
	for _, c := range as.Agents {
		if _, asked := plan.Gate[c.Name]; plan.Gate != nil && !asked && mustBeHeld(c) {
			names = append(names, c.Name)
		}
	}
	return nameSome(names)
}

// hasAgentsToHold reports whether the plan or the configuration has agents that must be held.
func (as *agentSet) hasAgentsToHold(plan *Plan) bool {
	return plan.holdsAgents() || as.addedAgents(plan) != ""
}

// checkAddedAgents returns an error if continuing a run would open etcd without a hold for a configured agent. If etcd
// is open already, it adds a note.
func (as *agentSet) checkAddedAgents(ctx context.Context, plan *Plan) error {
	added := as.addedAgents(plan)
	if added == "" {
		return nil
	}
	states, errs, err := as.fleet.inspectHosts(ctx, plan.Run, false, true)
	if err = cmp.Or(err, joinMap(errs)); err != nil {
		return err
	}
	if !plan.opened(states) {
		return fmt.Errorf("run %s was planned without %s, so any of its nodes could be promoted. Undo the run, and then "+
			"begin anew: %s", plan.Run, added, as.commandLine("rollback", plan.Run))
	}
	plan.noteOnce(added + " was configured after etcd had opened, so it was NOT held: check its rows, settings and slots")
	return nil
}

// needsNewHold reports whether continuing an opened run would start members whose data may not hold the agents. Their
// release begins after the proof. Only a new plan writes a new hold.
func (as *agentSet) needsNewHold(p *Plan, states map[string]hostapi.State) bool {
	proof := p.step(StepProve)
	return (p.holdsAgents() && proof != nil && !proof.Done.IsZero() || as.addedAgents(p) != "" && p.opened(states)) &&
		slices.ContainsFunc(p.Members, func(m hostapi.Member) bool { return states[m.Name].Stopped() })
}

// The rest of this file gives agents what the recent backups know of their programs. Programs that fail a little before
// etcd does have no registration in the newest state, and would look abandoned.

// recentTime is how long before the newest backup a registration shows that a program is still in use.
const recentTime = 24 * time.Hour

// A remindedAgent gets more of [agents.Known] at its gate than the keys.
type remindedAgent struct {
	agents.Agent
	known agents.Known
}

func (a remindedAgent) Gate(ctx context.Context, known agents.Known) (agents.Baseline, error) {
	known.Recent, known.Time, known.PatroniNodes = a.known.Recent, a.known.Time, a.known.PatroniNodes
	known.Gone, known.Fenced, known.Hostless, known.Last = a.known.Gone, a.known.Fenced, a.known.Hostless, a.known.Last
	return a.Agent.Gate(ctx, known)
}

// remindAgents returns agents for the first gate. The backups are read only if an agent asks.
func (as *agentSet) remindAgents(ctx context.Context, stored func() *history.History, plan *Plan,
	asked []agents.Configured, fenced []string) []agents.Configured {
	read := sync.OnceValues(func() ([]catalog.AgentFacts, bool) { return as.archive.readRecentFacts(ctx, stored()) })
	all := slices.Clone(asked)
	for i, c := range all {
		known := agents.Known{Time: plan.Source.Time, PatroniNodes: as.PatroniNodes,
			Gone: slices.Collect(maps.Values(as.goneMachines(plan))), Fenced: fenced, Hostless: as.isHostless}
		if plan.lastState != nil {
			known.Last = plan.lastState.Keys
		}
		known.Recent = func() (own []json.RawMessage, complete bool) {
			facts, complete := read()
			for _, f := range facts {
				if history.RecordMayDescribe(f, c) {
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
	return history.AttachAgentRecords(all, func() map[string][]agents.Record {
		records, err := as.archive.readLastRecords(ctx, stored(), plan.Source.Line, asked)
		if err != nil {
			plan.Notes = append(plan.Notes, "the clients are not compared with all that was stored after this state: "+
				err.Error())
		}
		return records
	})
}

// readLastRecords returns what the last backup of a line, and the changes after it, have recorded of the agents.
func (sb *storedBackups) readLastRecords(ctx context.Context, h *history.History, line string,
	configured []agents.Configured) (map[string][]agents.Record, error) {
	last, ok := catalog.NewestOfLine(h.Snaps, line)
	if !ok {
		return nil, h.SnapsErr
	}
	facts, errFacts := sb.readFacts(ctx, last)
	records, err := history.AgentRecords{Backup: last, Facts: facts, Create: sb.create,
		Captured: h.Captured(ctx, last.Revision)}.Read(ctx, configured)
	return records, errors.Join(errFacts, err)
}

// readRecentFacts returns the facts of the newest backup, of the 2nd, the 4th and so on, and of the oldest recent one.
// complete is false if they cannot be read, or if there is no backup.
func (sb *storedBackups) readRecentFacts(ctx context.Context, h *history.History) (all []catalog.AgentFacts,
	complete bool) {
	if len(h.Snaps) == 0 {
		return nil, false
	}
	snaps := slices.SortedFunc(slices.Values(h.Snaps), func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	since := snaps[0].Time.Add(-recentTime)
	snaps = slices.DeleteFunc(snaps, func(s catalog.Snapshot) bool { return s.Time.Before(since) })
	var chosen []catalog.Snapshot
	for n := 1; n < 2*len(snaps); n *= 2 {
		chosen = append(chosen, snaps[min(n, len(snaps))-1])
	}

	facts, errs := make([]catalog.Facts, len(chosen)), make([]error, len(chosen))
	var reads sync.WaitGroup
	for i, snap := range chosen {
		reads.Go(func() { facts[i], errs[i] = sb.readFacts(ctx, snap) })
	}
	reads.Wait()
	for _, f := range facts {
		all = append(all, f.Agents...)
	}
	return all, h.SnapsErr == nil && errors.Join(errs...) == nil // a store that has failed may have newer backups
}

// readFacts returns the facts of a backup.
func (sb *storedBackups) readFacts(ctx context.Context, snap catalog.Snapshot) (catalog.Facts, error) {
	m, err := sb.backupRepository().Manifest(ctx, snap)
	if err != nil {
		return catalog.Facts{}, err
	}
	return sb.backupRepository().Facts(ctx, snap, m)
}
