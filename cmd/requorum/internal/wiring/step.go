package wiring

import (
	"context"
	"encoding/json"
	"sync"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
)

// RunStep does a step of the running command on its cluster, and reports the error as the command of the step would.
// It returns the exit code of that command and, with -o json, its result.
func (env *Env) RunStep(ctx context.Context, s *cli.Step, c *cluster.Cluster,
	work func(context.Context, *Env, *cluster.Cluster) error) (code int, result json.RawMessage) {
	a := env.BeginStep(s)
	c, end := c.ForStep(terminal{a}, terminal{a})
	own := &Env{App: a, Session: c.Session, Build: env.Build, diskWarnings: &sync.Map{}}
	own.ChooseSurvey(s.Command.Verb)
	own.TakesUnencrypted = a.Flags.Lookup("unencrypted") != nil

	err := work(message.WithCall(timeout.WithNotices(ctx, own.ShowNotice), a.Complete), own, c)
	end()
	return a.EndStep(ctx, err)
}
