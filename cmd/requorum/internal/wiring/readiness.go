package wiring

import (
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// PrintReadiness prints what has failed or needs attention. With isWhole or -v, it prints all parts.
func (env *Env) PrintReadiness(c *cluster.Cluster, r *diagnosis.Readiness, isWhole bool) {
	if !isWhole && !env.IsDetailed() {
		r = r.Remarks()
	}

	// A suggested command must also work in another directory.
	complete := func(advice message.Command) message.Command { return env.WithSource(advice.Through(c.AdviceProgram())) }
	r.Write(env.Prose(env.Out), complete, env.Shorten)
}
