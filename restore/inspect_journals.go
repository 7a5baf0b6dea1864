package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/requorum/requorum/restore/hostapi"
)

// latest is [Restorer.Latest].
func (fl *fleet) latest(ctx context.Context) (*HostRun, error) {
	if fl.handed != nil {
		return latest(fl.handed.states), nil
	}

	states, errs, err := fl.inspectFirst(ctx, "", false)
	if err != nil {
		return nil, err
	}
	if len(states) == 0 {
		return nil, joinMap(errs)
	}
	return latest(states), nil
}

// latest returns the unfinished run in the journals, else the one that was planned last; nil without a run.
func latest(states map[string]hostapi.State) *HostRun {
	var best *HostRun
	for _, name := range slices.Sorted(maps.Keys(states)) {
		s := states[name]
		j := s.Journal
		if j == nil {
			continue
		}
		plan, ended := planOf(j), !j.Ended.IsZero()
		switch {
		case best != nil && best.Plan.Run == plan.Run:
		case best == nil, best.Ended && !ended, best.Ended == ended && plan.Started.After(best.Plan.Started):
			best = &HostRun{Plan: plan, Ended: ended}
		default:
			continue
		}
		best.Members = append(best.Members, name)
		best.Ended = best.Ended && ended
		// What one member knows to be abandoned is; another one may have been lost meanwhile.
		if a, b := plan.Abandoned, best.Plan.Abandoned; a && !b || a == b && plan.progress() > best.Plan.progress() {
			best.Plan = plan
		}
		if s.Lock != nil && s.Lock.Run == j.Run {
			best.Lock, best.LockDead = s.Lock, s.Dead
		}
	}
	return best
}

// refuseUnfinished returns an error if the hosts remember an unfinished run.
func (fl *fleet) refuseUnfinished(ctx context.Context) error {
	last, err := fl.latest(ctx)
	if err != nil {
		return nil // the checks report unreachable hosts, with all other problems
	}
	if last != nil && !last.Ended {
		return fl.unfinishedError(last)
	}
	return nil
}

// refuseBusy returns an error if another run works on a member or is unfinished there. Hosts that did not answer before
// may answer now. A rollback may undo an unfinished run, and other plans may replace the runs in replaced.
func (fl *fleet) refuseBusy(o *observation, kind PlanKind, replaced ...string) error {
	for _, name := range slices.Sorted(maps.Keys(o.states)) {
		if s := o.states[name]; s.Lock != nil && !s.Dead && s.Lock.Run != fl.TakeOver {
			// The host decides whose lock may be taken over.
			return &LockedError{Member: name, Lock: *s.Lock, Age: fl.Now().Sub(s.Lock.Heartbeat)}
		}
	}
	if last := latest(o.states); last != nil && !last.Ended && kind != PlanRollback && !slices.Contains(replaced,
		last.Plan.Run) {
		return fl.unfinishedError(last)
	}
	return nil
}

// planOf returns the plan in a journal, or the zero plan if j is nil.
func planOf(j *hostapi.Journal) (plan Plan) {
	if j != nil {
		_ = j.Plan.Decode(&plan) // inspectMembers returns no state that fails checkJournal
	}
	return plan
}

// checkJournal returns an error if the plan in a member's journal cannot be decoded. Hosts read only its head.
func checkJournal(s hostapi.State) error {
	if s.Journal == nil {
		return nil
	}
	if err := s.Journal.Plan.Decode(new(Plan)); err != nil {
		return fmt.Errorf("%s: the journal of run %s is unreadable: %w", s.Member, s.Journal.Run, err)
	}
	return nil
}
