package service

import (
	"testing"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

func TestOnlyARunWithoutProgressIsReported(t *testing.T) {
	r := runWatch{progress: newRunProgress(), cluster: "dcs", holds: []catalog.Hold{{Run: "r1", Cluster: "dcs"}}}
	now := time.Now()
	for i, step := range []struct {
		after             time.Duration
		state             string
		changing, stalled bool
	}{
		{0, "stopped", true, false},
		{progressTimeout, "stopped", false, false},
		{time.Minute, "started", true, false},
		{progressTimeout, "stopped", false, false}, // a crash loop is no progress
		{stallTime, "stopped", false, true},
		{time.Hour, "another outage", false, true},
	} {
		var o Observation
		now, r.state = now.Add(step.after), step.state
		r.update(&o, now)
		stalled := r.progress.hasStalled(Stored{At: now, Holds: r.holds})
		if o.Changing != step.changing || stalled != step.stalled {
			t.Errorf("step %d: changing %t, stalled %t", i, o.Changing, stalled)
		}
	}
	stopped := Stored{At: now, Holds: r.holds, Restores: []catalog.Run{{ID: "r1", Outcome: "stopped"}}}
	if !newRunProgress().hasStalled(stopped) {
		t.Error("a run that has recorded its failure is not reported at once")
	}
}

func TestReplacementHidesNoOutage(t *testing.T) {
	r := runWatch{progress: newRunProgress(), holds: []catalog.Hold{{Run: "r1", Member: "m1"}}}
	o := Observation{Down: true}
	if r.update(&o, time.Now()); o.Changing {
		t.Error("notifications wait")
	}
}
