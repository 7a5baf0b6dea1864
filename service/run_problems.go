package service

import (
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/repository"
)

// runProblem is the problem of the last run of a kind.
type runProblem struct {
	message.Finding
	ended    time.Time
	stores   []string // that could not be used, if nothing else was wrong
	reported bool

	unreachable bool // no member could be asked
}

func runSource(kind Kind) string { return "run " + string(kind) }

// judge records the problems of a run that has ended.
func (cr *clusterRunner) judge(run jobRun, r jobResult) {
	switch r.Outcome {
	case ok:
		cr.setRunProblem(run, r, message.Finding{})
	case partly:
		p := message.Finding{Name: partlyName(run.Kind), Severity: message.Warning,
			What:   fmt.Sprintf("%s of %s is not done in every store: %v", run.Kind, cr.name, r.Err),
			Advice: "look at the store; what is missing is made up for when it is back"}
		if run.Kind == KindDrill {
			p.What, p.Advice = fmt.Sprintf("the drill of %s missed an objective: %v", cr.name, r.Err), ""
		}
		cr.setRunProblem(run, r, p)
	case failed:
		if r.Again && run.Attempt < failuresBeforeAlert {
			break
		}
		severity := message.Warning
		if run.Kind == KindSnapshot || r.Reason == verification {
			severity = message.Critical
		}
		cr.setRunProblem(run, r, message.Finding{Name: failedName(run.Kind), Severity: severity,
			What: fmt.Sprintf("%s of %s failed: %v", run.Kind, cr.name, r.Err)})
	case skipped, stopped:
	}
	if run.Kind == KindSnapshot && (r.Outcome == ok || r.Outcome == partly) {
		found := map[string]suspicion{}
		for i, portable := range r.PortableAlerts {
			found[portable] = suspicion{backup: r.Backup, record: r.suspicions, text: r.Alerts[i]}
		}
		cr.suspect(r.Ended, found, nil)
	}
}

// setRunProblem records the problem of the last run of a kind. The zero Finding means that the run was successful.
// reportRuns reports the problem after the stores were listed.
func (cr *clusterRunner) setRunProblem(run jobRun, r jobResult, p message.Finding) {
	stored := cr.current().Stored
	cr.service.problems.withSource(cr.name, runSource(run.Kind), func(s *sourceProblems) {
		last := &runProblem{Finding: p, ended: r.Ended, stores: unreached(r), unreachable: r.Reason == unreachable}
		last.reported = s.run != nil && s.run.reported
		s.run = last
		// An outage explains the run, also if the store is back before the next listing.
		if p.Name == "" || !last.reported && stored.cannotList(last.stores) {
			s.run = nil
		}
	})
}

// unreached returns the stores that a run could not use, if it had no other problem.
func unreached(r jobResult) (stores []string) {
	if r.Reason != storeFailed && r.Reason != denied {
		return nil
	}
	for _, e := range repository.StoreErrors(r.Err) {
		stores = append(stores, e.Store)
	}
	return stores
}

// cannotList reports whether there are stores in the list, and all of them could not be listed.
func (s *Stored) cannotList(stores []string) bool {
	return s != nil && len(stores) > 0 &&
		!slices.ContainsFunc(stores, func(name string) bool { return s.StoreErr[name] == nil })
}

// reportRuns reports the problems of the last runs. A run that only lacked stores that are unreachable by the listing
// after it is not reported, because the outage is. Neither is a run that found no member, if the cluster is reported as
// down.
func (cr *clusterRunner) reportRuns(c clusterJobs, stored *Stored, now time.Time) {
	down := cr.lastObservation().Down
	for _, kind := range kinds {
		cr.service.problems.withSource(cr.name, runSource(kind), func(s *sourceProblems) {
			if s.run == nil {
				cr.service.problems.replace(cr.name, s, nil)
				return
			}
			if last := s.run; !last.reported {
				awaitsListing := len(last.stores) > 0 && (stored == nil || stored.begun.Before(last.ended))
				awaitsWatcher := last.unreachable && c.Watch != nil // which needs several observations to report it
				switch {
				case stored.cannotList(last.stores), awaitsWatcher && down:
					s.run = nil
					return
				case (awaitsListing || awaitsWatcher) && now.Sub(last.ended) < 2*smallTimeout:
					return
				}
				last.reported = true
			}
			cr.service.problems.replace(cr.name, s, nil, s.run.Finding)
		})
	}
}
