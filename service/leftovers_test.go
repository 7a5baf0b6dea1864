package service

import (
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/check"
)

func TestAlertOfIgnoredSlots(t *testing.T) {
	scope, err := patroni.New(patroni.Options{Scope: "main"})
	if err != nil {
		t.Fatal(err)
	}
	live, now := agentstest.NewCluster(10), time.Now()
	inner := &reportWatcher{agents: []agents.Configured{{Name: "main", Kind: "patroni", Agent: scope}}, live: live}
	w, _ := watchLeaders(inner, &now)

	const left, own = `{"ignore_slots":[{"type":"logical"},{"type":"physical"}]}`, `{"ignore_slots":[{"name":"a"}]}`
	for _, step := range []struct {
		name, config string
		isDown       bool
		problems     int
	}{
		{"before the restore", own, false, 0},
		{"just restored", left, false, 0},
		{"forgotten", left, false, 1},
		{"etcd is down", left, true, 1},
		{"removed", own, false, 0},
	} {
		live.Put("/service/main/config", step.config, 0)
		inner.down, now = step.isDown, now.Add(leftoverAfter)

		o, err := w.Observe(t.Context())
		if err != nil || len(o.Problems) != step.problems || o.Undecided(check.ProblemAgents) != (step.config == left) {
			t.Errorf("%s: %+v, %v", step.name, o.Problems, err)
		}
	}
}
