package check

import (
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/monitor/health"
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
		stopped := diagnosis.Facts{Cluster: "dcs", Members: []diagnosis.Member{{Name: "m1", Answer: diagnosis.Closed}},
			Hold: health.HoldFact([]catalog.Hold{hold})}
		c.add(health.Judge(stopped, health.Observation{Voters: 1}, health.Thresholds{})...)
		c.add(health.Stored{Holds: []catalog.Hold{hold}}.Judge("dcs", time.Now(), health.Objectives{})...)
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
