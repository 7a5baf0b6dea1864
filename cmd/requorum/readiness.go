package main

import (
	"context"

	"github.com/requorum/requorum/internal/history/readiness"
	"github.com/requorum/requorum/internal/monitor/check"
	"github.com/requorum/requorum/internal/store/progress"
	"github.com/requorum/requorum/restore"
)

// serviceUser is the account of the packaged service, which has no login on the members.
const serviceUser = "requorum"

// readiness answers whether a restore would work today, and stores the answer.
func (t *target) readiness(ctx context.Context) *readiness.Result {
	return t.attemptReadiness(ctx, username() == serviceUser)
}

// scheduledReadiness is readiness for serve. It leaves the hosts when it is done, and starts no helper pods.
func (t *target) scheduledReadiness(ctx context.Context) *readiness.Result {
	own := t.withLog(t.log())
	own.ssh = nil
	defer own.closeSSH()
	return own.attemptReadiness(ctx, true)
}

func (t *target) attemptReadiness(ctx context.Context, lacksLogin bool) *readiness.Result {
	r, err := t.checkTarget().Readiness(ctx, check.Attempt{
		LacksLogin: lacksLogin, Host: hostname(), Needs: t.cluster.Needs(),
		Restore: func(ctx context.Context) (restore.Options, error) {
			o, err := t.restoreOptions(ctx, restoreFlags{yes: true})
			if lacksLogin && t.cluster.StatefulSet != nil {
				o.Members = nil
			}
			o.Progress = progress.Discard{}
			return o, err
		},
	})
	if err != nil && ctx.Err() == nil {
		t.log().Warn("the readiness is not stored everywhere", "cluster", t.cluster.Name, "error", err)
	}
	return r
}

// adviceProgram returns how advice calls this program, or "" if its name is enough.
func (t *target) adviceProgram() string {
	if t.configFile == "" {
		return ""
	}
	return t.command()
}
