package serve

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/monitor/check"
	"github.com/requorum/requorum/internal/monitor/daemon"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/storage/repository"
)

// An endpointWatch tells wrong endpoints from an outage, as long as no endpoint has ever answered.
type endpointWatch struct {
	target      check.Target
	repo        *repository.Repository
	configured  []string
	hasAnswered bool

	isLookedUp  bool
	hasNoBackup bool
	unnamed     []string // the members of the newest backup that are not among the endpoints
}

// update corrects the problem of a lost quorum if the endpoints may be its cause. It returns the observation
// for the metrics: o, or one that includes the members at which the cluster serves.
func (e *endpointWatch) update(ctx context.Context, out *daemon.Observation, o health.Observation) health.Observation {
	e.hasAnswered = e.hasAnswered || o.Answered()
	if e.hasAnswered || !out.Down {
		return o
	}

	if !e.isLookedUp {
		e.lookUp(ctx)
	}
	if e.hasNoBackup {
		doubtEndpoints(out.Problems)
	}
	if len(e.unnamed) == 0 {
		return o
	}

	all := e.observeAll(ctx)
	wrong, isWrong := health.JudgeUnnamed(all)
	if !isWrong {
		return o
	}

	isOutage := func(p problem.Problem) bool { return p.Name == health.Quorum || p.Cause == health.Quorum }
	out.Quorum, out.Problems = daemon.QuorumExists, append(slices.DeleteFunc(out.Problems, isOutage), wrong.Problem)
	return all
}

func doubtEndpoints(problems []problem.Problem) {
	for i, p := range problems {
		if p.Name == health.Quorum {
			problems[i].First = "check the endpoints: none has answered yet, and no backup shows that they are right"
		}
	}
}

// lookUp has its own time, because a store that hangs must not delay the alert of an outage.
func (e *endpointWatch) lookUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()

	backups, err := e.repo.Marked(ctx)
	e.isLookedUp, e.hasNoBackup = true, err == nil && len(backups) == 0
	if len(backups) > 0 {
		e.unnamed = e.target.FindUnnamed(ctx, e.configured)
	}
}

// observeAll asks the endpoints and the unnamed members. After an error, the observation has no members.
func (e *endpointWatch) observeAll(ctx context.Context) health.Observation {
	client, err := e.target.Connect(slices.Concat(e.configured, e.unnamed))
	if err != nil {
		return health.Observation{}
	}
	defer client.Close()

	o, _ := health.Observe(ctx, client, health.Details{}, time.Now())
	o.Unnamed = e.unnamed
	return o
}
