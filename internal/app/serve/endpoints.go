package serve

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/monitor/check"
	"github.com/requorum/requorum/internal/monitor/daemon"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/text/problem"
)

// An endpointWatch tells wrong endpoints from an outage, as long as no endpoint has ever answered.
type endpointWatch struct {
	target      check.Target
	configured  []string
	hasAnswered bool

	isLookedUp bool
	unnamed    []string // the members of the newest backup that are not among the endpoints
}

// update replaces the problem of a lost quorum if the cluster serves at other addresses.
func (e *endpointWatch) update(ctx context.Context, out *daemon.Observation, o health.Observation) {
	e.hasAnswered = e.hasAnswered || o.Answered()
	if e.hasAnswered || !out.Down {
		return
	}

	if !e.isLookedUp {
		e.isLookedUp, e.unnamed = true, e.lookUp(ctx)
	}
	if len(e.unnamed) == 0 || !e.servesAtUnnamed(ctx) {
		return
	}

	isOutage := func(p problem.Problem) bool { return p.Name == health.Quorum || p.Cause == health.Quorum }
	out.Quorum = daemon.QuorumExists
	out.Problems = append(slices.DeleteFunc(out.Problems, isOutage), problem.Problem{
		Severity: problem.Critical,
		Name:     health.Unasked,
		What: "etcd serves at " + strings.Join(e.unnamed, ", ") + ", but no endpoint answers: " +
			strings.Join(e.configured, ", "),
		Advice: "add the client URL of every member to endpoints",
	})
}

// lookUp has its own time, because a store that hangs must not delay the alert of an outage.
func (e *endpointWatch) lookUp(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return e.target.FindUnnamed(ctx, e.configured)
}

func (e *endpointWatch) servesAtUnnamed(ctx context.Context) bool {
	client, err := e.target.Connect(e.unnamed)
	if err != nil {
		return false
	}
	defer client.Close()

	o, err := health.Observe(ctx, client, health.Details{}, time.Now())
	return err == nil && o.Serving() == health.ServingYes
}
