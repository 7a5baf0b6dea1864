package check

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// checkAgents judges the agents like the proof after a restore, but accepts every registration that is renewed.
func (t Target) checkAgents(ctx context.Context, r *Result, wait time.Duration) {
	configured, err := t.Agents()
	if err != nil {
		r.add(findingOfError(message.UnknownSeverity, ProblemAgents, "agents", err))
		return
	}
	t.verifyAgents(ctx, r, t.withRecall(ctx, r, configured), t.readRecordsAfterBreak(ctx, r, configured), wait)
}

// verifyAgents adds the verdicts on agents, which are compared with their records, and the problems that they show.
func (t Target) verifyAgents(ctx context.Context, r *Result, configured []agents.Configured,
	records map[string][]agents.Record, wait time.Duration) {
	client, err := t.Connect(nil)
	if err != nil {
		r.add(findingOfError(message.UnknownSeverity, ProblemAgents, "agents", err))
		return
	}
	defer client.Close()
	look, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var mu sync.Mutex
	var unread error
	keys := func(prefix string) iter.Seq[*mvccpb.KeyValue] { // with the addresses of agents
		found, err := client.Get(look, prefix)
		mu.Lock()
		defer mu.Unlock()
		unread = errors.Join(unread, err)
		return slices.Values(found)
	}
	recorded := history.AttachAgentRecords(configured, func() map[string][]agents.Record { return records })
	bases, err := agents.Gate(look, recorded, keys, nil)
	if err = errors.Join(err, unread); err != nil {
		r.add(findingOfError(message.UnknownSeverity, ProblemAgents, "agents", err))
		return
	}
	elects := func(a agents.Configured) bool { _, ok := a.Agent.(agents.Elector); return ok } // see checkLeaders
	for _, w := range WarnKeyless(look, client, slices.DeleteFunc(slices.Clone(configured), elects)) {
		r.add(NewFinding(message.Warning, ProblemAgents, w, ""))
	}
	reports, _ := agents.Reports(look, configured, client) // the verdicts report an etcd that does not answer
	r.addReports(reports)
	verdicts, err := agents.Verify(look, configured, bases,
		agents.Restored{HealthyAt: time.Now(), Live: client, Gone: r.gone})
	if err != nil {
		r.add(findingOfError(message.UnknownSeverity, ProblemAgents, "agents", err))
		return
	}
	r.Agents = verdicts
	for _, v := range verdicts {
		if v.OK {
			continue
		}
		f := describeFailed(v)
		if v.Unfinished != "" {
			f.Advise(r.adviseRelease()...)
		}
		if v.Verdict == agents.DataLossSuspected { // nothing is more urgent: the only copy may be rewound
			r.Problems = slices.Insert(r.Problems, 0, f)
			continue
		}
		problems, excused := r.round.excuse([]message.Finding{f})
		r.add(problems...)
		r.addExcused(excused)
	}
}

// addReports adds the settings of agents that a person should know of.
func (res *Result) addReports(reports []agents.Report) {
	for _, r := range reports {
		if r.Leftover != "" {
			res.add(NewFinding(message.Warning, ProblemAgents, r.Name+": "+r.Leftover, r.Remedy))
		}
		if r.Paused {
			res.Notes = append(res.Notes, r.Name+" is paused, so there is no failover until `patronictl resume`")
		}
	}
}

// describeFailed returns the problem of a verdict that is not OK. Nothing was restored, so no program is "back".
func describeFailed(v agents.Verdict) message.Finding {
	if v.Verdict == agents.NotBack {
		v.Verdict = "not healthy"
	}
	f := NewFinding(message.Critical, ProblemAgents, DescribeVerdict(v),
		cmp.Or(v.Next, "read the logs of these clients; etcd may be healthy without them")).About(v.Name)
	if v.Degraded != "" {
		f.Severity, f.What, f.IsTolerated = message.Warning, v.Name+": "+v.Degraded, true
	}
	f.Irreversible = v.Verdict == agents.DataLossSuspected
	return f
}

// AdviseRelease returns the choices for agents that an unfinished run holds. holds are those that the stores list. A
// restore with --data-dir has none.
func AdviseRelease(name string, holds []catalog.Hold) []message.Choice {
	const dead, ends = "the run is dead", "ends the hold"
	if len(holds) > 0 {
		return []message.Choice{finishRun(holds[len(holds)-1]).OnlyIf(dead).Noting(ends)}
	}
	restore := message.Run("restore", name) // it names the right command itself
	return []message.Choice{
		restore.With(message.Flag{Name: "--finish", Value: "FILE"}).
			OnlyIf("etcd was restored with --data-dir, which has written FILE").Noting(ends),
		restore.OnlyIf(dead).Noting(ends),
	}
}

func (r *Result) adviseRelease() []message.Choice {
	if r.History == nil { // checkBackups reports why
		return AdviseRelease(r.Cluster, nil)
	}
	return AdviseRelease(r.Cluster, r.History.Holds)
}

// WarnKeyless warns of configured agents that have no keys in the running cluster, and of nothing if that does not
// answer.
func WarnKeyless(ctx context.Context, client *etcd.Client, configured []agents.Configured) []string {
	var failed error
	warnings := agents.Keyless(configured, func(prefix string) iter.Seq[*mvccpb.KeyValue] {
		found, err := client.Get(ctx, prefix)
		failed = errors.Join(failed, err)
		return slices.Values(found)
	})
	if failed != nil {
		return nil
	}
	return warnings
}
