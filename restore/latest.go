package restore

import (
	"context"
	"maps"
	"slices"
)

// A HostRun is a run according to the journals on the hosts.
type HostRun struct {
	Plan     Plan     `json:"plan"`
	Ended    bool     `json:"ended"`
	Members  []string `json:"members"`        // that hold its journal
	Lock     *Lock    `json:"lock,omitempty"` // of the process that works on it, if any
	LockDead bool     `json:"lock_dead,omitempty"`
}

// latest is [Restorer.Latest].
func (fl *fleet) latest(ctx context.Context) (*HostRun, error) {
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
func latest(states map[string]State) *HostRun {
	var best *HostRun
	for _, name := range slices.Sorted(maps.Keys(states)) {
		s := states[name]
		j := s.Journal
		if j == nil {
			continue
		}
		ended := !j.Ended.IsZero()
		switch {
		case best != nil && best.Plan.Run == j.Plan.Run:
		case best == nil, best.Ended && !ended, best.Ended == ended && j.Plan.Started.After(best.Plan.Started):
			best = &HostRun{Plan: j.Plan, Ended: ended}
		default:
			continue
		}
		best.Members = append(best.Members, name)
		best.Ended = best.Ended && ended
		// What one member knows to be abandoned is; another one may have been lost meanwhile.
		if a, b := j.Plan.Abandoned, best.Plan.Abandoned; a && !b ||
			a == b && j.Plan.progress() > best.Plan.progress() {
			best.Plan = j.Plan
		}
		if s.Lock != nil && s.Lock.Run == j.Run {
			best.Lock, best.LockDead = s.Lock, s.Dead
		}
	}
	return best
}

// progress returns the number of steps that are recorded as done.
func (p Plan) progress() int {
	n := 0
	for _, s := range p.Steps {
		if !s.Done.IsZero() {
			n++
		}
	}
	return n
}
