package service

import (
	"testing"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/message"
)

func TestStatusFollowsAlerts(t *testing.T) {
	text := ""
	status := newUnitStatus(func(published string) { text = published })

	for i, step := range []struct {
		cluster, name string
		severity      message.Severity
		isOver        bool
		dcsFails      bool
	}{
		{"dcs-2", "snapshot_failed", message.Warning, false, false},
		{"dcs", "verify_failed", message.Warning, false, false},
		{"dcs", string(failedName(KindSnapshot)), message.Warning, false, true},
		{"dcs-2", "snapshot_failed", message.Warning, true, true},
		{"dcs", "snapshot_failed", message.Warning, true, false},
		{"", Stores, message.Critical, false, true},
		{"", Stores, message.Warning, false, false},
	} {
		status.Update(Alert{Cluster: step.cluster, Over: step.isOver,
			Name: message.Code(step.name), Severity: step.severity})
		if check.UnitStatusFails(text, "dcs") != step.dcsFails {
			t.Errorf("after step %d, the status is %q", i, text)
		}
	}
	if text != "" {
		t.Errorf("no backup fails, but the status is %q", text)
	}
}
