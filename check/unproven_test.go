package check

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// What a restore proved, did not prove, and could not tell: all but the first stays visible.
func TestUnproven(t *testing.T) {
	verdict := func(verdict string, ok bool, checks ...agents.Check) restore.Report {
		return restore.Report{Agents: []agents.Verdict{{Name: "patroni /service/main", Verdict: verdict, OK: ok,
			Checks: checks}}}
	}
	baseline := func(ok bool) agents.Check {
		return agents.Check{Name: agents.CheckBaseline, OK: ok, Detail: "loss is unknown"}
	}
	for name, tc := range map[string]struct {
		kind, outcome string // default restore, ok
		report        restore.Report
		want          string // in what is said; "" for nothing
	}{
		"nothing lost":  {report: verdict(agents.NoLoss, true, baseline(true))},
		"no agents":     {},
		"an idle scope": {report: verdict(agents.Reconnected, true, agents.Check{Name: "WAL moves"})},
		"an agent that nobody expected": {report: verdict(agents.Unknown, true,
			agents.Check{Name: "reported only", OK: true})},
		"data loss": {outcome: "agents",
			report: verdict(agents.DataLossSuspected, false,
				baseline(false)), want: "patroni /service/main: DATA LOSS SUSPECTED"},
		"an incomplete baseline":  {report: verdict(agents.Converged, true, baseline(false)), want: "loss is unknown"},
		"unknown for want of one": {report: verdict(agents.Unknown, true, baseline(false)), want: "UNKNOWN"},
		"not back": {kind: "rollback", outcome: "agents", report: verdict(agents.NotBack, false),
			want: "NOT BACK"},
		"partly": {report: restore.Report{Without: []string{"m3"},
			Partly: []string{"no first backup"}}, want: "no first backup"},
		"partly, by an older version": {report: restore.Report{Without: []string{"m3"}}, want: "m3 left out"},
		"interrupted":                 {outcome: "stopped", report: verdict(agents.NotBack, false)},
		"another kind of run":         {kind: "replace", outcome: "agents", report: verdict(agents.NotBack, false)},
	} {
		t.Run(name, func(t *testing.T) {
			r := catalog.Run{ID: "r0123456789a", Kind: tc.kind, Outcome: tc.outcome}
			if r.Kind == "" {
				r.Kind = "restore"
			}
			if r.Outcome == "" {
				r.Outcome = "ok"
			}
			var err error
			if r.Detail, err = json.Marshal(tc.report); err != nil {
				t.Fatal(err)
			}
			if got := DescribeUnproven(r, nil, nil); (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
				t.Errorf("%q, want %q", got, tc.want)
			}
			open := OpenVerdicts([]catalog.Run{r}, nil)
			r.Acknowledged = &catalog.Acknowledgement{}
			if (len(open) == 1) != (tc.want != "") || len(OpenVerdicts([]catalog.Run{r}, nil)) > 0 {
				t.Errorf("open before the acknowledgement: %+v, and after it: %+v", open,
					OpenVerdicts([]catalog.Run{r}, nil))
			}
		})
	}
	if got := DescribeUnproven(catalog.Run{Kind: "restore", Outcome: "ok", Detail: json.RawMessage(`"x"`)},
		nil, nil); !strings.Contains(got, "unknown") {
		t.Errorf("a report that cannot be read: %q", got)
	}
}

// A member that a restore left out is an open point until it was replaced.
func TestLeftOutAndReplaced(t *testing.T) {
	ended := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	run := func(kind string, after time.Duration, report restore.Report) catalog.Run {
		detail, err := json.Marshal(report)
		if err != nil {
			t.Fatal(err)
		}
		return catalog.Run{ID: "r0123456789a", Kind: kind, Outcome: "ok", Started: ended.Add(after),
			Ended:  ended.Add(after),
			Detail: detail}
	}
	replaced := func(after time.Duration, name string, healthy bool) catalog.Run {
		return run("replace", after, restore.Report{Members: []restore.ReportMember{{Name: name, Healthy: healthy}}})
	}
	left := run("restore", 0, restore.Report{Without: []string{"m2", "m3"},
		Partly: []string{"m2, m3 left out; add them later", "no first backup"}})
	for name, tc := range map[string]struct {
		others []catalog.Run
		want   string
	}{
		"not replaced": {want: "m2, m3 left out; add them later; no first backup"},
		"one replaced": {[]catalog.Run{replaced(time.Hour, "m2", true)},
			"m2, m3 left out; add them later; no first backup"},
		"one does not serve": {[]catalog.Run{replaced(time.Hour, "m2", true), replaced(time.Hour, "m3", false)},
			"m2, m3 left out; add them later; no first backup"},
		"replaced before": {[]catalog.Run{replaced(-time.Hour, "m2", true), replaced(-time.Hour, "m3", true)},
			"m2, m3 left out; add them later; no first backup"},
		"both replaced later": {[]catalog.Run{replaced(time.Hour, "m2", true), replaced(2*time.Hour, "m3", true)},
			"no first backup"},
		"both restored later": {[]catalog.Run{run("restore", time.Hour, restore.Report{
			Members: []restore.ReportMember{{Name: "m2", Healthy: true}, {Name: "m3", Healthy: true}}})},
			"no first backup"},
	} {
		if got := DescribeUnproven(left, tc.others, nil); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// A restore without a first backup is an open point until there is a later backup.
func TestFirstBackupLater(t *testing.T) {
	ended := time.Date(2026, 5, 1, 12, 0, 0, 500, time.UTC)
	detail, err := json.Marshal(restore.Report{Partly: []string{"no backup"}, PartlyKinds: []string{"no_first_backup"}})
	if err != nil {
		t.Fatal(err)
	}
	runs := []catalog.Run{{ID: "r0123456789a", Kind: "restore", Outcome: "ok", Ended: ended, Detail: detail}}
	for name, tc := range map[string]struct {
		backup catalog.Snapshot
		open   int
	}{
		"before":             {catalog.Snapshot{Time: ended.Add(-time.Second)}, 1},
		"later":              {catalog.Snapshot{Time: ended.Truncate(time.Second)}, 0},
		"later, but damaged": {catalog.Snapshot{Time: ended.Add(time.Hour), FailedAt: ended.Add(time.Hour)}, 1},
		"later, an import":   {catalog.Snapshot{Time: ended.Add(time.Hour), Imported: true}, 1},
	} {
		if open := OpenVerdicts(runs, []catalog.Snapshot{tc.backup}); len(open) != tc.open {
			t.Errorf("%s: open are %+v", name, open)
		}
	}
}

// Records stay in the stores for years. If one is misread, a warning never ends, or ends too early.
func TestStoredRecords(t *testing.T) {
	ended := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	replaced := []catalog.Run{{Kind: "replace", Started: ended.Add(time.Hour),
		Detail: json.RawMessage(`{"members": [{"name": "m3", "healthy": true}]}`)}}
	backups := []catalog.Snapshot{{Time: ended.Add(time.Hour)}}
	const lost = "m3 could not be reached and is as run r0123456789a left it"
	for detail, remains := range map[string]string{
		`{"without": ["m3"]}`: "",
		`{"without": ["m3"], "partly": ["m3 left out; add them later with requorum replace-member dcs m3"]}`:      "",
		`{"partly": ["the first backup of the new cluster failed: no space; take one with requorum backup dcs"]}`: "",
		`{"without": ["m3"], "partly": ["` + lost + `"]}`:                                                         lost,
	} {
		r := catalog.Run{Kind: "restore", Outcome: "ok", Ended: ended, Detail: json.RawMessage(detail)}
		if DescribeUnproven(r, nil, nil) == "" {
			t.Errorf("%s: nothing is open", detail)
		}
		if got := DescribeUnproven(r, replaced, backups); got != remains {
			t.Errorf("%s: after a replacement and a backup %q is open, want %q", detail, got, remains)
		}
	}
}
