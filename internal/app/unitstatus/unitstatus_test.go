package unitstatus

import (
	"testing"

	"github.com/requorum/requorum/internal/monitor/daemon"
	"github.com/requorum/requorum/internal/text/problem"
)

func TestStatusFollowsAlerts(t *testing.T) {
	text := ""
	status := New(func(published string) { text = published })

	for i, step := range []struct {
		cluster, name string
		severity      problem.Severity
		isOver        bool
		dcsFails      bool
	}{
		{"dcs-2", "snapshot_failed", problem.Warning, false, false},
		{"dcs", "verify_failed", problem.Warning, false, false},
		{"dcs", "snapshot_failed", problem.Warning, false, true},
		{"dcs-2", "snapshot_failed", problem.Warning, true, true},
		{"dcs", "snapshot_failed", problem.Warning, true, false},
		{"", daemon.Stores, problem.Critical, false, true},
		{"", daemon.Stores, problem.Warning, false, false},
	} {
		status.Update(daemon.Alert{Cluster: step.cluster, Over: step.isOver,
			Problem: problem.Problem{Name: step.name, Severity: step.severity}})
		if HasFailure(text, "dcs") != step.dcsFails {
			t.Errorf("after step %d, the status is %q", i, text)
		}
	}
	if text != "" {
		t.Errorf("no backup fails, but the status is %q", text)
	}
}
