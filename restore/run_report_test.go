package restore

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"
)

// Attempts that failed are part of the RTO, what is between them is not.
func TestAttemptsCount(t *testing.T) {
	begun := time.Date(2026, 11, 22, 5, 0, 0, 0, time.UTC)
	plan := &Plan{Started: begun, Steps: []Step{{Kind: StepStage, Begun: begun, Done: begun.Add(2 * time.Second),
		Seconds: 2}, {Kind: StepProve, Begun: begun.Add(2 * time.Second), Seconds: 3}}}
	x := &execution{parts: restorationOf(&Options{Now: time.Now}).parts, plan: plan, resumed: true,
		begun: begun.Add(time.Minute), before: plan.seconds(), healthyAt: begun.Add(time.Minute + 4*time.Second)}
	r := x.report(nil)
	if r.Waiting.Away != 55 || r.HealthySeconds != 9 || r.Waiting.String() != "; not counted: 55.0 s between attempts" {
		t.Errorf("healthy after %v s, waiting %+v (%s)", r.HealthySeconds, r.Waiting, r.Waiting)
	}
}

// The record of a run is written before it ends: it must hold what the run left out already.
func TestReportNamesWhatIsLeftOut(t *testing.T) {
	x := &execution{parts: restorationOf(&Options{Now: time.Now, Cluster: "dcs"}).parts, plan: &Plan{Kind: PlanRestore,
		Without: []string{"etcd3"}}, partly: []omission{omit("no_first_backup", "no first backup")}}
	if r := x.report(nil); len(r.Partly) != 2 || !strings.Contains(r.Partly[1], "etcd3 left out") ||
		len(r.Notes) != 2 {
		t.Errorf("partly done: %q, notes %q", r.Partly, r.Notes)
	}
	if r := x.report(errors.New("stopped")); len(r.Partly) != 1 {
		t.Errorf("of a run that is not finished: %q", r.Partly)
	}
}

// If the time of the source is unknown, an RPO of 0 would claim that nothing was lost.
func TestUnknownRPO(t *testing.T) {
	taken := time.Date(2026, 11, 22, 8, 0, 0, 0, time.UTC)
	for name, test := range map[string]struct {
		source ReportSource
		want   string
	}{
		"backup":                           {ReportSource{Kind: "store", Time: taken}, `"rpo_seconds":0`},
		"revision before the first backup": {ReportSource{Kind: "store", Past: true}, `"rpo_seconds":null`},
		"dated ahead":                      {ReportSource{Kind: "store", Time: taken.AddDate(0, 0, 1)}, `"rpo_seconds":null`},
		"empty cluster":                    {ReportSource{Kind: FromEmpty, Time: taken}, `"rpo_seconds":null`},
	} {
		text, err := json.Marshal(Report{Run: "r1", Source: test.source, Ended: taken.Add(time.Hour)})
		if err != nil || !strings.Contains(string(text), test.want) ||
			strings.Count(string(text), "rpo_seconds") != 1 || !strings.Contains(string(text), `"run":"r1"`) {
			t.Errorf("%s: %s, %v; want %s", name, text, err, test.want)
		}
	}
}
