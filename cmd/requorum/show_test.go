package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/storage/catalog"
)

// Early manifests list a comparison that was not possible among the proofs.
func TestShowWhatWasNotComparable(t *testing.T) {
	var out strings.Builder
	a := &app{streams: streams{out: &out}}
	a.showManifest(catalog.Snapshot{}, catalog.Manifest{Proofs: []catalog.Proof{
		{Name: "database structure", OK: true, Where: "spool", Detail: "1 row"},
		{Name: "HashKV of a follower", Detail: "not comparable: the cluster has no follower"},
	}}, nil)
	for _, want := range []string{"\ncheck          ok  database structure (local copy) 1 row\n",
		"\nnot proven     HashKV of a follower: not comparable: the cluster has no follower\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in\n%s", want, out.String())
		}
	}
}

func TestDrillIsShownInPlainWords(t *testing.T) {
	t.Setenv("REQUORUM_DETAIL", "")
	r := drills.Report{Agents: []agents.Verdict{{Verdict: drills.ProbesRegister}, {Verdict: drills.ProbesFail}},
		Steps: []drills.Step{{Name: "gate"}, {Name: "exchange"}}, Failure: &drills.Failure{Step: "predict"}}
	page, err := r.Page()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	out.Write(regexp.MustCompile(`(?s)<style.*</style>|<.*?>`).ReplaceAll(page, []byte(" ")))
	(&target{app: &app{streams: streams{out: &out}}, cluster: &config.Cluster{}}).showDrill(r)
	private := regexp.MustCompile(`(?i)\b(probe|verdict|proof|gate|exchange|predict)s?\b.*`)
	if found := private.FindAllString(out.String(), -1); found != nil {
		t.Errorf("words that are not explained: %q", found)
	}
}

func TestShowLeavesOutBinaryValues(t *testing.T) {
	t.Setenv("REQUORUM_DETAIL", "")
	event := catalog.LeasedKey{Key: "/registry/events/a", Value: "k8s\x00\n\x0bEvent"}
	var out strings.Builder
	(&app{streams: streams{out: &out}}).showFacts(catalog.Facts{Leased: []catalog.LeasedPrefix{
		{Count: 100, Truncated: 10, Owners: slices.Repeat([]catalog.LeasedKey{event}, 90)},
		{Count: 1, Owners: []catalog.LeasedKey{{Key: "/leader", Value: "Köln\n"}}},
	}})
	for text, want := range map[string]int{"k8s": 0, "= <binary>": 5, "and 95 more": 1, "/leader = Köln": 1} {
		if strings.Count(out.String(), text) != want {
			t.Errorf("want %q %d times in\n%s", text, want, out.String())
		}
	}
}

func TestLongObjectivesAreNotInSeconds(t *testing.T) {
	var out strings.Builder
	r := drills.Report{Objectives: []drills.Objective{
		{Name: "drill_age", Asked: 8_640_000, Measured: 8_726_400, Judged: true},
		{Name: "rto", Asked: 300, Measured: 2.5, Judged: true, Met: true},
	}}
	(&target{app: &app{streams: streams{out: &out}}, cluster: &config.Cluster{}}).showDrill(r)
	for _, want := range []string{"101d, MISSED (objective: 100d)", "2.5 s, met (objective: 5m)"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in\n%s", want, out.String())
		}
	}
}

func TestFailedCheckIsNoStatement(t *testing.T) {
	got := describeCheck(agents.Check{Name: "all nodes are back", Detail: "no answer from pg2"})
	if want := "NO 'all nodes are back' is not proven: no answer from pg2"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
