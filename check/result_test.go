package check

import (
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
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
			Hold: HoldFact([]catalog.Hold{hold})}
		c.add(Round{Survey: members("stopped"), Facts: stopped}.Judge(Thresholds{}).Observed...)
		c.add(Stored{Holds: []catalog.Hold{hold}}.Judge("dcs", time.Now(), Objectives{})...)
		c.finish("/opt/requorum -c a.yaml")
		advice := map[message.Code]string{}
		for _, p := range c.Problems {
			advice[p.Name] = p.Advice
		}
		if !strings.HasSuffix(advice[ProblemQuorum], ": "+want) || !strings.HasSuffix(advice[ProblemHeld], ": "+want) ||
			advice[ProblemRPO] != "/opt/requorum -c a.yaml backup dcs" {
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
		facts := diagnosis.Facts{Cluster: "dcs", Members: []diagnosis.Member{{Answer: diagnosis.Serves}},
			WentBack: WentBackFact("dcs", history.Continuity{Relation: history.Relation{Kind: history.Behind}})}
		c.add(JudgeHistory(diagnosis.Find(facts))...)
		AddFirstStep(c.Problems, []agents.Configured{{Kind: kind, Agent: scope}})
		if c.finish(""); strings.Contains(c.First, "stop Patroni") != isUrgent {
			t.Errorf("with %s, the first step is %q", kind, c.First)
		}
		if p := c.Problems[0]; p.ByRepair("dcs").Offer.Choices[0].String() != "requorum repair dcs" ||
			!strings.Contains(p.Advice, "--replace-healthy") {
			t.Errorf("people get %q, and programs %q", p.ByRepair("dcs").Advice, p.Advice)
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
