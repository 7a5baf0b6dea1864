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

// update corrects the problem of a lost quorum if the endpoints may be its cause.
func (e *endpointWatch) update(ctx context.Context, out *daemon.Observation, o health.Observation) {
	e.hasAnswered = e.hasAnswered || o.Answered()
	if e.hasAnswered || !out.Down {
		return
	}

	if !e.isLookedUp {
		e.lookUp(ctx)
	}
	switch {
	case e.hasNoBackup:
		doubtEndpoints(out.Problems)
	case len(e.unnamed) > 0 && e.servesAtUnnamed(ctx):
		e.replaceOutage(out)
	}
}

func doubtEndpoints(problems []problem.Problem) {
	for i, p := range problems {
		if p.Name == health.Quorum {
			problems[i].First = "check the endpoints: none has answered yet, and no backup shows that they are right"
		}
	}
}

func (e *endpointWatch) replaceOutage(out *daemon.Observation) {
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
func (e *endpointWatch) lookUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()

	backups, err := e.repo.Marked(ctx)
	e.isLookedUp, e.hasNoBackup = true, err == nil && len(backups) == 0
	if len(backups) > 0 {
		e.unnamed = e.target.FindUnnamed(ctx, e.configured)
	}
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
