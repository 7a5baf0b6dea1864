package service

import (
	"cmp"
	"slices"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/message"
)

// An incident is a problem with the problems that it explains. The pages show and count incidents.
type incident struct {
	Alert   // the cause, with the worst severity of the incident
	Effects []Alert

	IsRunbookOpen bool // a refresh of the page closes a runbook that the reader has opened
}

// problemKey identifies a problem of a cluster, or with cluster "" of the service itself.
type problemKey struct {
	cluster string
	name    message.Code
}

// findCause returns the problem that would explain an alert. Its name is empty if there is no such problem.
func (s Status) findCause(a Alert) problemKey {
	needsStore := a.Name == check.ProblemCapture || a.Name == check.ProblemRPO
	if a.Cause == "" && needsStore {
		stores := s.cluster(a.Cluster).Stores
		if len(stores) > 0 && !slices.ContainsFunc(stores, func(store StoreState) bool { return store.OK }) {
			return problemKey{name: Stores}
		}
	}
	return problemKey{a.Cluster, a.Cause}
}

// groupByCause returns the incidents, the worst first. A problem whose cause is not open is an incident itself.
func (s Status) groupByCause(alerts []Alert) []incident {
	var all []incident
	causes := map[problemKey]int{} // indexes in all
	for _, a := range alerts {
		if s.findCause(a).name == "" {
			causes[problemKey{a.Cluster, a.Name}] = len(all)
			all = append(all, incident{Alert: a})
		}
	}

	for _, a := range alerts {
		if s.findCause(a).name == "" {
			continue
		}
		i, isExplained := causes[s.findCause(a)]
		if !isExplained {
			all = append(all, incident{Alert: a})
			continue
		}

		cause := &all[i]
		cause.Effects = append(cause.Effects, a)
		cause.First = cmp.Or(cause.First, a.First)
		if a.Severity.Rank() > cause.Severity.Rank() {
			cause.Severity = a.Severity
		}
	}

	slices.SortStableFunc(all, func(a, b incident) int { return b.Severity.Rank() - a.Severity.Rank() })
	return all
}
