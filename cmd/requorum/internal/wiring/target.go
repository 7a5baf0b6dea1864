package wiring

import (
	"log/slog"
	"sync"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/progress"
)

// A Target is a cluster together with the terminal of its command.
type Target struct {
	*Env
	*cluster.Cluster
	Reporter *progress.Reporter
}

// Bridge returns a cluster with the terminal of env, or nil.
func (env *Env) Bridge(c *cluster.Cluster) *Target {
	if c == nil {
		return nil
	}
	return &Target{Env: env, Cluster: c, Reporter: env.Reporter}
}

func (env *Env) bridgeAll(clusters []*cluster.Cluster) (all []*Target) {
	for _, c := range clusters {
		all = append(all, env.Bridge(c))
	}
	return all
}

// TargetIn is [cluster.Session.Open].
func (env *Env) TargetIn(cfg *config.Config, name string) (*Target, error) {
	c, err := env.Open(cfg, name)
	return env.Bridge(c), err
}

// WithLog returns the same target with another log.
func (t *Target) WithLog(log *slog.Logger) *Target {
	own, c := *t, *t.Cluster
	own.Env, own.Cluster = t.Clone(), &c
	own.Logger, own.diskWarnings, c.Session = log, &sync.Map{}, own.Env.Session
	return &own
}

// WithOwnLogins is like WithLog, for a scheduled run that must not share its SSH logins with other runs.
func (t *Target) WithOwnLogins(log *slog.Logger) (own *Target, logOut func()) {
	own = t.WithLog(log)
	own.SSH = nil
	return own, own.LogOut
}
