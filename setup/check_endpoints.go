package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/storage/repository"
)

// probeEndpoints returns a problem for each endpoint that does not answer, in the words of requorum check. Its other
// findings about the members are no mistakes of the configuration, and go to report.
func (c clusterProbe) probeEndpoints(ctx context.Context) (problems []config.Problem) {
	if len(c.settings.Endpoints) == 0 {
		return nil
	}
	found, err := c.members()
	if err != nil {
		return []config.Problem{c.problem("", err.Error(), "")}
	}
	if ctx.Err() != nil {
		return nil
	}

	statuses, findings := found.Survey.Statuses, slices.Clone(found.Problems)
	first := slices.IndexFunc(statuses, func(s etcd.MemberStatus) bool {
		return s.Err == nil && !s.IsLearner && !s.IsDiscovered
	})
	for i, endpoint := range setting.Texts(c.settings.Endpoints) {
		at := slices.IndexFunc(statuses, func(s etcd.MemberStatus) bool { return s.Endpoint == endpoint })
		symptom := slices.IndexFunc(findings, func(f message.Finding) bool {
			return f.Subject == endpoint && slices.Contains(unanswered, f.Name)
		})
		p := c.problem(fmt.Sprintf(".endpoints[%d]", i), "", "")
		p.IsOfOneMember = first >= 0 && at != first
		switch {
		case at < 0: // the survey has dropped it
			p.What = endpoint + " fails, and the cluster has no such member"
			p.Advice = message.Of(message.Run("config update", c.Name)).Through(c.Command).Sentence()
		case at == first:
			p.What, p.Advice = describeFailure(endpoint, c.probeRoot(ctx, endpoint))
		case statuses[at].Err != nil && symptom >= 0:
			p.What = findings[symptom].What
			p.Advice = cmp.Or(findings[symptom].Advice, diagnosis.FailureOf(statuses[at].Err).Advice)
			findings = slices.Delete(findings, symptom, symptom+1)
		default:
			p.What, p.Advice = describeFailure(endpoint, statuses[at].Err)
		}
		if p.What != "" {
			problems = append(problems, p)
		}
	}
	for _, f := range findings {
		c.report(c.Name, f)
	}
	return problems
}

// unanswered are the findings about an endpoint that does not answer.
var unanswered = []message.Code{check.ProblemMemberDown, check.ProblemAccess, check.ProblemUnasked}

// describeFailure returns why a request to an endpoint has failed, or nothing without an error.
func describeFailure(endpoint string, err error) (what, advice string) {
	if err == nil {
		return "", ""
	}
	failure := diagnosis.FailureOf(err)
	return endpoint + ": " + failure.What, failure.Advice
}

// measureDatabase returns the bytes of the largest database of the members. It returns 0 if no member answers, which
// probeEndpoints reports.
func (c clusterProbe) measureDatabase() (largest int64) {
	found, _ := c.members()
	for _, m := range found.Survey.Members {
		largest = max(largest, m.DBBytes)
	}
	return largest
}

// probeRoot returns an error if the user may not take a snapshot. It reads only the beginning of one.
func (c clusterProbe) probeRoot(ctx context.Context, endpoint string) error {
	client, err := c.Connect(nil)
	if err != nil {
		return err
	}
	defer client.Close()
	stream, err := client.Snapshot(ctx, endpoint, 0)
	if err == nil {
		_ = stream.Close() // it is not read
	}
	if !errors.Is(err, etcd.ErrAuth) {
		return nil
	}
	return err
}

// probeIdentity finds damaged lines, and endpoints and members of two clusters. A cluster that has moved is only a
// warning, because the configuration may be right.
func (c clusterProbe) probeIdentity(ctx context.Context) (problems []config.Problem) {
	if len(c.settings.Endpoints) == 0 {
		return nil
	}
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil // probeStore reports it
	}
	h := history.Load(ctx, repo)
	if h.LinesErr != nil && h.HoldsErr == nil { // probeStore reports a store that is unreachable
		problems = append(problems, c.problem("", "backups can fail: "+h.LinesErr.Error(), ""))
	}
	if _, err := repo.ForWriting(ctx); errors.Is(err, repository.ErrPlainText) {
		const advice = "set recipients, or unencrypted: true"
		if len(h.Snaps) > 0 { // the configuration can be meant only for restores
			c.warn("backups of %s are refused: %v; %s", c.Name, err, advice)
		} else {
			problems = append(problems, c.problem("", "backups are refused: "+err.Error(), advice))
		}
	}
	for _, f := range c.CompareRunning(ctx, h) {
		if f.Kind == history.MismatchMixedUp {
			problems = append(problems, c.problem(".endpoints", f.What, f.Advice(c.Name)))
		} else {
			c.warn("cluster %s: %s; %s", c.Name, f.What, f.Advice(c.Name))
		}
	}
	return problems
}

// warnKeyless warns of configured agents that have no keys in their cluster.
func (c clusterProbe) warnKeyless(ctx context.Context) {
	if c.Agents == nil || len(c.settings.Endpoints) == 0 {
		return
	}
	configured, err := c.Agents()
	if err != nil { // restore and check report it
		return
	}
	client, err := c.Connect(nil)
	if err != nil {
		return
	}
	defer client.Close()
	for _, w := range check.WarnKeyless(ctx, client, configured) {
		c.warn("cluster %s: %s", c.Name, w)
	}
}
