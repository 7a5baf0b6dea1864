package check

import (
	"fmt"
	"strings"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// readiness finds the parts of a restore that would fail. A part that was not tried is no problem, and nothing is
// while a run changes the members.
func (j *storedJudgement) readiness() {
	if j.Readiness == nil || len(j.Holds) > 0 {
		return
	}
	const what = "a restore would not work as it should"
	for _, p := range j.Readiness.Parts {
		var stored []string
		for _, f := range p.In(message.Critical) {
			if diagnosis.IsOfGlance(f) && f.Offer != nil {
				j.offer(message.Warning, ProblemNotReady, string(f.Name), what+": "+message.SafeLine(f.String()),
					f.Offer.Choices...)
			} else {
				stored = append(stored, message.SafeLine(f.String()))
			}
		}
		if len(stored) > 0 { // stored advice is not repeated, because others can write to the store
			j.offer(message.Warning, ProblemNotReady, string(p.Subject),
				fmt.Sprintf("%s, as of %s: %s", what, moment(p.Time), strings.Join(stored, "; ")),
				message.CheckConfig().Noting("tries again, and shows what to do"))
		}
	}
}

// readinessAge finds out whether the daily check has stopped. It judges the hosts, because the service can try all
// other parts itself.
func (j *storedJudgement) readinessAge() {
	limit := j.objectives.ReadinessAge
	if limit <= 0 || j.Readiness == nil || len(j.Holds) > 0 || len(j.Snaps) == 0 {
		return
	}
	last := j.Readiness.Part(diagnosis.SubjectHosts).LastAnswer()
	switch {
	case j.now.Sub(last) <= limit, j.SnapsErr != nil: // the store that does not answer is reported
	case j.Readiness.Unread != nil:
		j.fail(message.UnknownSeverity, ProblemReadinessAge, "whether the daily check runs is unknown", j.Readiness.Unread)
	default:
		what := "the hosts were never tried for a restore"
		if !last.IsZero() {
			what = "the hosts were not tried for a restore since " + moment(last)
		}
		j.offer(message.Warning, ProblemReadinessAge, "", what+", the objective is "+short(limit),
			message.Run("init", j.name).With(message.Switch("--daily-check")).
				Noting("enables the timer again; journalctl -u requorum-readiness shows why it has failed"))
	}
}
