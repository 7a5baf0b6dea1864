package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/restore/hostapi"
)

// Orphans are members that were unreachable when a run was rolled back by a restore from the old dirs. They have the
// data of a cluster that does not exist any more. Neither that cluster nor the one before it may ever serve again.
type orphans struct {
	of      Plan // the run that they still are a part of
	names   []string
	missing map[string]error // those that still cannot be reached
}

// findOrphans returns the members that the latest run left behind, or nil. A rollback takes them out of service before
// it does anything else.
func (r *restoration) findOrphans(ctx context.Context, last *HostRun) (*orphans, error) {
	of, lost := last.Plan.Run, []string(nil)
	switch p := last.Plan; {
	case !last.Ended && p.Kind == PlanRestore:
	case last.Ended && p.Kind == PlanRollback && len(p.Lost) > 0:
		of, lost = p.Of, p.Lost
	default:
		return nil, nil
	}
	states, errs, err := r.fleet.inspectHosts(ctx, of, false, false)
	if err != nil {
		return nil, err
	}
	if lost == nil {
		if by, err := r.findLeftBehind(ctx, last.Plan, states); err != nil || by == "" {
			return nil, err
		}
	}
	s := &orphans{missing: map[string]error{}}
	for _, name := range lost {
		if errs[name] != nil {
			s.missing[name] = errs[name]
		}
	}
	for _, name := range slices.Sorted(maps.Keys(states)) {
		j, place := states[name].Journal, states[name].Place
		if j == nil || !j.Ended.IsZero() && place != hostapi.PlaceNew && place != hostapi.PlaceHalf || lost != nil &&
			!slices.Contains(lost, name) {
			continue
		}
		s.of, s.names = planOf(j), append(s.names, name)
	}
	if len(s.names) == 0 && len(s.missing) > 0 {
		return nil, fmt.Errorf("run %s rolled run %s back without %s, which cannot be reached yet: %w; when "+
			"it is there again, the same command takes it out of the cluster that is no more",
			last.Plan.Run, of, strings.Join(slices.Sorted(maps.Keys(s.missing)), ", "), joinMap(s.missing))
	}
	if len(s.names) == 0 {
		return nil, nil
	}
	return s, nil
}

// findLeftBehind is endedWithout, unless the hosts know of no later run: then the run ended by itself, and its dirs
// were lost afterwards.
func (r *restoration) findLeftBehind(ctx context.Context, plan Plan, states map[string]hostapi.State) (string, error) {
	name := endedWithout(states)
	if name == "" {
		return "", nil
	}
	now, _, err := r.fleet.inspectHosts(ctx, "", false, false)
	if err != nil {
		return "", err
	}
	for _, s := range now {
		if s.Journal != nil && s.Journal.Plan.Started.After(plan.Started) {
			return name, nil
		}
	}
	return "", nil
}

// endedWithout returns a member on which a run has ended because it was rolled back by a restore from the old dirs, or
// "". The states must be those of that run.
func endedWithout(states map[string]hostapi.State) string {
	for _, name := range slices.Sorted(maps.Keys(states)) {
		// With the run's own dirs in place the last step may have been cut off; an abandoned run is still undone as a
		// whole.
		if j := states[name].Journal; j != nil && !j.Ended.IsZero() && !j.Plan.Abandoned &&
			states[name].Place != hostapi.PlaceNew {
			return name
		}
	}
	return ""
}

// retireOrphans stops the orphans and puts their old dirs back. Starts stay forbidden: their data belongs to no cluster
// that serves.
func (r *restoration) retireOrphans(ctx context.Context, s *orphans, begun time.Time) (Report, error) {
	plan := s.of
	resumed := plan.retires()
	plan.Abandoned, plan.Lost = true, slices.Sorted(maps.Keys(s.missing))
	if !resumed {
		plan.Steps = r.planSteps(&retireRun)
	}
	retiring := r.on(s.names...)
	if o, err := r.fleet.probeMembers(ctx, "", false); err == nil { // it only selects the advice
		retiring.lacksQuorum = r.fleet.configuredVoters(o).Quorum() == decide.QuorumNo
	}
	return executeRevert(ctx, retiring.parts, plan, resumed, begun)
}
