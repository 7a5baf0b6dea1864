package check

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
)

// DefaultWait is how long a check waits for clients to renew their leases.
const DefaultWait = 30 * time.Second

// Cluster does what requorum check does: it returns the problems of the members, the backups and the agents, with their
// advice. It watches the agents for at most wait; 0 leaves them out. The only error is that of ctx.
func Cluster(ctx context.Context, c *cluster.Cluster, wait time.Duration) (*Result, error) {
	ctx, end := cluster.WaitOnce(ctx)
	defer end()
	result, err := Gather(ctx, c, wait, nil)
	if err == nil {
		result.CompleteAdvice(ctx, c)
	}
	return result, err
}

// Gather is the first half of [Cluster], for a caller that rewords the advice. ctx must come from [cluster.WaitOnce].
// preview gets all that is known before the agents are watched, and can be nil.
func Gather(ctx context.Context, c *cluster.Cluster, wait time.Duration, preview func(*Result)) (*Result, error) {
	c.AskAhead(ctx)
	c.DetectCapture(ctx)
	target := TargetOf(c)
	target.Preview = preview
	return Run(ctx, target, wait)
}

// CompleteAdvice is the second half of [Cluster]. It makes the suggested commands work as they are printed.
func (r *Result) CompleteAdvice(ctx context.Context, c *cluster.Cluster) {
	adviseByFlags(c, r.Problems)
	if lacksBackups := r.LastBackup == nil && !r.Unread; lacksBackups {
		nameOtherClusters(ctx, c, r.Problems)
	}
}

// nameOtherClusters explains a missing backup with the other clusters that the stores have, because the name or the
// URL may be mistyped. The corrected call is offered before a backup, which would begin separate ones.
func nameOtherClusters(ctx context.Context, c *cluster.Cluster, problems []message.Finding) {
	i := slices.IndexFunc(problems, func(p message.Finding) bool { return p.Name == ProblemRPO && p.Offer != nil })
	if i < 0 {
		return
	}
	others, corrections := c.OfferOtherClusters(ctx)
	if len(corrections) == 0 {
		return
	}

	p := &problems[i]
	p.What = others
	p.Advise(slices.Concat(corrections, p.Offer.Choices)...)
}

// adviseByFlags gives the suggested commands the flags that describe the cluster, if there are any.
func adviseByFlags(c *cluster.Cluster, problems []message.Finding) {
	if !c.IsByFlags() {
		return
	}

	for i := range problems {
		p := &problems[i]
		if p.Offer == nil {
			continue
		}

		// Only a call with the configuration replaces a stored result about readiness.
		first := p.Offer.Choices[0]
		onlyTriesAgain := first.Command.Verb == message.CheckConfig().Command.Verb && first.First == ""
		if p.Name == ProblemNotReady && onlyTriesAgain {
			p.Advise(first.After("go to the machine that has the configuration"))
		} else {
			p.Advise(offerByFlags(c, p.Offer).Choices...)
		}
	}
}

// offerByFlags returns an offer whose commands need neither a configuration nor the hosts.
func offerByFlags(c *cluster.Cluster, o *message.Offer) *message.Offer {
	var choices []message.Choice
	for _, choice := range o.Choices {
		choices = append(choices, decide.WithoutHosts(choice))
	}
	return message.Of(choices...).Map(c.Session.CommandLine.Complete)
}
