package drill

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/drills"
)

func showTo(out io.Writer, r drills.Report) {
	showDrill(&wiring.Env{App: &cli.App{Out: out}}, &cluster.Cluster{Settings: &config.Cluster{}}, r)
}

func TestDrillIsShownInPlainWords(t *testing.T) {
	r := drills.Report{Agents: []agents.Verdict{{Verdict: drills.ProbesRegister}, {Verdict: drills.ProbesFail}},
		Steps: []drills.Step{{Name: "gate"}, {Name: "exchange"}}, Failure: &drills.Failure{Step: "predict"}}
	page, err := r.Page()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	out.Write(regexp.MustCompile(`(?s)<style.*</style>|<.*?>`).ReplaceAll(page, []byte(" ")))
	showTo(&out, r)
	private := regexp.MustCompile(`(?i)\b(probe|verdict|proof|gate|exchange|predict)s?\b.*`)
	if found := private.FindAllString(out.String(), -1); found != nil {
		t.Errorf("words that are not explained: %q", found)
	}
}

func TestLongObjectivesAreNotInSeconds(t *testing.T) {
	var out strings.Builder
	r := drills.Report{Objectives: []drills.Objective{
		{Name: "drill_age", Asked: 8_640_000, Measured: 8_726_400, Judged: true},
		{Name: "rto", Asked: 300, Measured: 2.5, Judged: true, Met: true},
	}}
	showTo(&out, r)
	for _, want := range []string{"101d, MISSED (objective: 100d)", "2.5 s, met (objective: 5m)"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in\n%s", want, out.String())
		}
	}
}

func TestPartlyDoneIsNoMissedObjective(t *testing.T) {
	var out strings.Builder
	showTo(&out, drills.Report{Outcome: drills.Missed, Failure: &drills.Failure{Step: "finish"}})
	if !strings.Contains(out.String(), "restore proven, ONLY PARTLY DONE") {
		t.Errorf("the result is wrong:\n%s", out.String())
	}
}
