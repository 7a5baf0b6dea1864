// This file finds the Patroni scopes that have no leader although etcd serves.

package check

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// removalTimeout limits the search for the deletion of a scope, which downloads backups.
	removalTimeout = time.Minute
	// recallTimeout limits the download of the facts of the newest backup.
	recallTimeout = 10 * time.Second
)

// checkLeaders adds the scopes without a leader to the diagnosis and to the problems. It waits for an election that
// may have been under way since begun: a check for at most wait, and a repair unless it has a remedy to apply first.
func (t Target) checkLeaders(ctx context.Context, r *Result, begun time.Time, wait time.Duration) {
	client, err := t.Connect(r.healthyEndpoints())
	if err != nil {
		r.addUnseen("whether Patroni has a leader", ": "+err.Error())
		return
	}
	defer client.Close()

	hasRemedy := slices.ContainsFunc(r.Diagnosis.Causes, func(c diagnosis.Cause) bool { return c.Remedy != nil })
	mayElect := func(l agents.Leaderless) bool {
		if t.Repair != nil {
			return !hasRemedy && time.Since(begun) < l.Election
		}
		return time.Since(begun) < min(wait, l.Election)
	}
	electors := t.Electors(t.readNewestFacts(ctx, r))
	found, err := FindLeaderless(ctx, client, electors)
	if slices.ContainsFunc(found, mayElect) && t.Repair != nil {
		t.previewAgents(r)
	}
	for slices.ContainsFunc(found, mayElect) && timeout.Sleep(ctx, time.Second) == nil {
		found, err = FindLeaderless(ctx, client, electors)
	}
	if err != nil {
		r.addUnseen("whether Patroni has a leader", ": "+err.Error())
	}

	for _, l := range found {
		s := diagnosis.LeaderlessScope{Leaderless: l}
		if l.IsHeld {
			s.Release = r.adviseRelease()
		}
		if l.IsOnlyHeld {
			r.addHeld(s)
			continue
		}
		if l.FirstKey != "" && r.Facts.WentBack == nil {
			if s.Removal, err = t.findRemoval(ctx, r, l.FirstKey); err != nil {
				s.Why += "; whether it was removed is unknown: " + err.Error()
			}
		}
		r.Facts.Leaderless = append(r.Facts.Leaderless, s)
	}
	if len(found) > 0 {
		r.Diagnosis = diagnosis.Find(r.Facts)
		r.addLeaderless()
	}
}

// addHeld adds a scope that a restore still holds, unless that restore or a verdict is a problem already.
func (r *Result) addHeld(s diagnosis.LeaderlessScope) {
	isReported := func(f message.Finding) bool {
		return f.Name == ProblemHeld || f.Name == ProblemAgents && f.Subject == s.Name
	}
	if !slices.ContainsFunc(r.Problems, isReported) {
		r.add(describeHeld(s))
	}
}

func describeHeld(s diagnosis.LeaderlessScope) message.Finding {
	what := message.SafeLine(s.Name + ": held by a restore that has not ended, so no node is promoted")
	return NewFinding(message.Critical, ProblemAgents, what, "").About(s.Name).Offering(s.Release...)
}

// JudgeLeaderless returns the problem of a scope for a caller that does not search for removals.
func JudgeLeaderless(cluster string, s diagnosis.LeaderlessScope) message.Finding {
	if s.IsOnlyHeld {
		return describeHeld(s)
	}
	if s.FirstKey != "" {
		s.Why, s.Step = "it has no keys in etcd, and may have been removed", "start none of its nodes"
	}
	cause := diagnosis.Facts{Cluster: cluster}.DescribeLeaderless(s)
	return cause.Finding(message.Critical, ProblemAgents).About(s.Name)
}

// readNewestFacts returns the facts of the newest backup. They are empty if they cannot be read, as without the key.
func (t Target) readNewestFacts(ctx context.Context, r *Result) (facts catalog.Facts) {
	if r.History == nil { // checkBackups reports why
		return facts
	}
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	newest, exists := catalog.Newest(r.History.Snaps)
	if repo, err := t.Repository(ctx); exists && err == nil {
		facts, _ = ReadFacts(ctx, repo, r.History, newest)
	}
	return facts
}

func (r *Result) healthyEndpoints() (endpoints []string) {
	for _, m := range r.Members {
		if m.Healthy {
			endpoints = append(endpoints, m.Endpoint)
		}
	}
	return endpoints
}

// FindLeaderless asks all electors, and returns each name once. A login that may not read their keys is a problem of
// its own.
func FindLeaderless(ctx context.Context, live agents.Live, electors []agents.Elector) (all []agents.Leaderless,
	failed error) {
	for _, e := range electors {
		found, err := e.FindLeaderless(ctx, live)
		if err != nil && !errors.Is(err, etcd.ErrAuth) {
			failed = cmp.Or(failed, err)
		}
		for _, l := range found {
			if !slices.ContainsFunc(all, func(known agents.Leaderless) bool { return known.Name == l.Name }) {
				all = append(all, l)
			}
		}
	}
	return all, failed
}

// findRemoval returns the last deletion of a key that the running cluster lacks, or nil if its history shows none.
func (t Target) findRemoval(ctx context.Context, r *Result, key string) (*diagnosis.Removal, error) {
	if r.History == nil || len(r.History.Snaps) == 0 || t.Create == nil { // no restore could bring it back
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	finder := t.newFinder(r.History)
	defer finder.Close()
	finder.Live = func(ctx context.Context) (*history.Source, error) {
		return history.RunningSource(ctx, func() (*etcd.Client, error) { return t.Connect(r.healthyEndpoints()) })
	}

	newest, err := finder.Resolve(ctx, history.Request{Stored: true})
	if err != nil {
		return nil, err
	}
	query := history.DeletionQuery{Keys: []dbfile.KeyRange{dbfile.OneKey(key)}}
	all, _, err := finder.Deletions(ctx, newest.Source, query)
	if len(all) == 0 {
		return nil, err
	}
	last := all[len(all)-1]
	after := cmp.Or(last.After, last.Before.Time)
	return &diagnosis.Removal{Revision: last.Before.Revision, After: after, By: last.Time}, nil
}

// addLeaderless adds the causes that are about scopes. Each replaces the verdict on its scope, unless that verdict
// names a loss of data, or the command that ends a hold which repair does not end.
func (r *Result) addLeaderless() {
	for _, cause := range r.Diagnosis.Causes {
		isUrgent := func(v agents.Verdict) bool {
			return v.Name == cause.Agent && (v.Verdict == agents.DataLossSuspected || v.Unfinished != "" && cause.Remedy == nil)
		}
		if cause.Agent == "" || slices.ContainsFunc(r.Agents, isUrgent) {
			continue
		}
		isVerdict := func(f message.Finding) bool { return f.Name == ProblemAgents && f.Subject == cause.Agent }
		r.Problems = slices.DeleteFunc(r.Problems, isVerdict)
		r.add(cause.Finding(message.Critical, ProblemAgents).About(cause.Agent))
	}
}
