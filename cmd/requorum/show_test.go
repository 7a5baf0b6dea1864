package main

import (
	"regexp"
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
