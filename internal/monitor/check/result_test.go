package check

import (
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/storage/catalog"
)

// Advice must work as it is printed. A hold has the whole command of its run, or no command if it is an old one.
func TestAdviceNamesTheConfiguration(t *testing.T) {
	for stored, want := range map[string]string{
		"": "/opt/requorum -c a.yaml restore dcs --resume",
		"/usr/bin/requorum -c b.yaml rollback dcs": "/usr/bin/requorum -c b.yaml rollback dcs",
	} {
		hold := catalog.Hold{Run: "r0123456789a", Cluster: "dcs", Command: stored}
		var c Result
		c.add(health.NewFinding(problem.Critical, health.Quorum, "quorum lost", ""))
		c.add(health.Stored{Holds: []catalog.Hold{hold}}.Judge("dcs", time.Now(), health.Objectives{})...)
		c.found = health.DuringRestore(c.found, hold)
		c.finish("/opt/requorum -c a.yaml")
		advice := map[string]string{}
		for _, p := range c.Problems {
			advice[p.Name] = p.Advice
		}
		if !strings.HasSuffix(advice[health.Quorum], ": "+want) || !strings.HasSuffix(advice[health.Held], ": "+want) ||
			advice[health.RPO] != "/opt/requorum -c a.yaml backup dcs" {
			t.Errorf("with the stored command %q the advice is %q", stored, advice)
		}
	}
}
