// This file compares agents with what the stores have recorded of them, if the running cluster does not continue its
// backups. The programs have then elected their leaders without knowing how far the last ones were.

package check

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// BeforeBreak returns the last backup of a cluster that went back or was rebuilt, and otherwise the zero value.
func BeforeBreak(h history.Continuity) catalog.Snapshot {
	if isRebuilt := h.New && h.Line.Parent == ""; isRebuilt || h.WentBack() {
		return h.Backup
	}
	return catalog.Snapshot{}
}

// PatroniScopes returns the Patroni scopes that the configuration names.
func PatroniScopes(configured []agents.Configured) []agents.Configured {
	return slices.DeleteFunc(slices.Clone(configured), func(a agents.Configured) bool {
		_, isConfigured := a.Agent.(agents.Reporter)
		return a.Kind != "patroni" || !isConfigured
	})
}

// AddFirstStep adds what cannot wait if a cluster with these agents went back. Patroni elects any node then, and
// rewinds the last primary when that returns, which can be before the nodes were compared.
func AddFirstStep(found []message.Finding, configured []agents.Configured) {
	for i, f := range found {
		if f.Name == ProblemWentBack && len(PatroniScopes(configured)) > 0 {
			found[i].First = "if the last primary is down or was replaced, stop Patroni and PostgreSQL there, and copy " +
				"its data directory: Patroni would delete its newest rows"
		}
	}
}

// FindLosses returns the problems that [Run] reports of these agents if they lack data which the stores have recorded.
// It watches them for at most wait. undecided are the agents that may show a loss later.
func (t Target) FindLosses(ctx context.Context, repo *repository.Repository, configured []agents.Configured,
	wait time.Duration) (found []message.Finding, undecided []agents.Configured) {
	// The cluster of a restore looks rebuilt until the run opens its line, which it does before it ends its hold.
	h := history.Load(ctx, repo)
	if len(h.Holds) > 0 { // a store that does not answer is a problem of its own
		return nil, configured
	}
	backup := BeforeBreak(t.Relate(ctx, h, nil))
	if backup.ID == "" {
		return nil, configured
	}
	read, verified := Result{History: h}, Result{}
	t.verifyAgents(ctx, &verified, configured, t.readRecords(ctx, &read, repo, backup, configured), wait)
	undecided = slices.Clone(configured)
	for _, v := range verified.Agents {
		isLost, areCompared := v.Verdict == agents.DataLossSuspected, len(read.Problems) == 0
		if isLost {
			found = append(found, describeFailed(v))
		}
		if isLost || areCompared && v.OK && v.Verdict != agents.Unknown {
			undecided = slices.DeleteFunc(undecided, func(a agents.Configured) bool { return a.Name == v.Name })
		}
	}
	return append(found, read.Problems...), undecided
}

// readRecordsAfterBreak returns the records of the agents, or nil if the cluster continues its backups.
func (t Target) readRecordsAfterBreak(ctx context.Context, r *Result,
	configured []agents.Configured) map[string][]agents.Record {
	isBreak := func(f message.Finding) bool { return f.Name == ProblemWentBack || f.Name == ProblemRebuilt }
	isReporter := func(a agents.Configured) bool { _, reports := a.Agent.(agents.Reporter); return reports }
	if !slices.ContainsFunc(r.Problems, isBreak) || !slices.ContainsFunc(configured, isReporter) {
		return nil
	}
	repo, err := t.load(ctx, r)
	if err != nil { // checkBackups reports it
		return nil
	}
	backup := t.Relate(ctx, r.History, r.Survey.Statuses).Backup
	if backup.ID == "" {
		return nil
	}
	return t.readRecords(ctx, r, repo, backup, configured)
}

// readRecords returns what a backup and the changes after it have recorded of the agents. It warns of what it cannot
// read.
func (t Target) readRecords(ctx context.Context, r *Result, repo *repository.Repository, backup catalog.Snapshot,
	configured []agents.Configured) map[string][]agents.Record {
	facts, errFacts := ReadFacts(ctx, repo, r.History, backup)
	source := history.AgentRecords{Backup: backup, Facts: facts, Create: t.Create}
	source.Captured = repo.Changes().WithQueue().List(ctx, r.History.Lines, backup.Revision)
	records, err := source.Read(ctx, configured)
	if err = errors.Join(errFacts, err); err != nil {
		r.add(NewFinding(message.Warning, ProblemAgents, "whether the clients have lost data since backup "+
			backup.ID+" is unknown: "+err.Error(), ""))
	}
	return records
}

// ReadFacts returns the facts of a backup in h.
func ReadFacts(ctx context.Context, repo *repository.Repository, h *history.History,
	backup catalog.Snapshot) (catalog.Facts, error) {
	m, err := h.Manifest(ctx, backup)
	if err != nil {
		return catalog.Facts{}, err
	}
	return repo.Facts(ctx, backup, m)
}
