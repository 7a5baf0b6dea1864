package service

import (
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/message"
)

// leftoverAfter is the time in which the person who has restored can remove a setting without an alert.
const leftoverAfter = 2 * time.Minute

// A leftoverWatch follows the settings of agents that a restore has left for a person to remove.
type leftoverWatch struct {
	found []message.Finding // when the agents were last known
	since time.Time         // when the first of them was found
}

// update returns the problems to report. agents is nil if their state is unknown, which ends no problem.
func (w *leftoverWatch) update(agents []AgentState, now time.Time) []message.Finding {
	if len(w.found) == 0 {
		w.since = now
	}

	if agents != nil {
		w.found = nil
	}
	for _, a := range agents {
		if a.Leftover != "" {
			w.found = append(w.found, message.Finding{Name: check.ProblemAgents, Severity: message.Warning,
				What: a.Name + ": " + a.Leftover, Advice: a.Remedy})
		}
	}

	if now.Sub(w.since) < leftoverAfter {
		return nil
	}
	return w.found
}
