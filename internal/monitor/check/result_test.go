package check

import (
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/history/identity"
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

func TestEmptyEtcdUnderPatroni(t *testing.T) {
	scope, err := patroni.New(patroni.Options{Scope: "main"})
	if err != nil {
		t.Fatal(err)
	}
	for kind, isUrgent := range map[string]bool{"patroni": true, "kubernetes": false} {
		c := Result{Cluster: "dcs"}
		c.add(health.JudgeHistory(diagnosis.Facts{Cluster: "dcs", Members: []diagnosis.Member{{Answer: diagnosis.Serves}},
			WentBack: health.WentBackFact("dcs", identity.Continuity{WentBack: "started empty"})})...)
		AddFirstStep(c.found, []agents.Configured{{Kind: kind, Agent: scope}})
		if c.finish(""); strings.Contains(c.First, "stop Patroni") != isUrgent {
			t.Errorf("with %s, the first step is %q", kind, c.First)
		}
		if p := c.Problems[0]; p.Brief.Choices[0].String() != "requorum repair dcs" ||
			!strings.Contains(p.Advice, "--replace-healthy") {
			t.Errorf("people get %q, and programs %q", p.Brief, p.Advice)
		}
	}
}

func TestPauseIsANote(t *testing.T) {
	var c Result
	c.addReports([]agents.Report{{Name: "one", Paused: true}, {Name: "two"}})
	if c.finish(""); !c.OK || len(c.Notes) != 1 || !strings.HasPrefix(c.Notes[0], "one is paused") {
		t.Errorf("ok is %t, with the notes %q", c.OK, c.Notes)
	}
}
