package wiring

import (
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// PrintReadiness prints what has failed or needs attention. With isWhole or -v, it prints all parts.
func PrintReadiness(t *Target, r *diagnosis.Readiness, isWhole bool) {
	if !isWhole && !t.IsDetailed() {
		r = r.Remarks()
	}
	r.Write(t.Prose(t.Out), t.CompleteAdvice, t.Shorten)
}

// CompleteAdvice returns a suggested command that also works in another directory. It is an [message.Call].
func (t *Target) CompleteAdvice(c message.Command) message.Command {
	return t.WithSource(c.Through(t.AdviceProgram()))
}
