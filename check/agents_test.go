package check

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// Without the mark, serve would announce a recovery when lost rows are acknowledged.
func TestLossIsIrreversible(t *testing.T) {
	for verdict, want := range map[string]bool{agents.DataLossSuspected: true, agents.Unknown: false} {
		v := agents.Verdict{Verdict: verdict}
		joined := ByName([]message.Finding{warning(ProblemAgents, "another problem"), describeFailed(v)})
		if joined[0].Irreversible != want {
			t.Errorf("%s in the running cluster: %+v", verdict, joined)
		}

		detail, err := json.Marshal(restore.Report{Agents: []agents.Verdict{v}})
		if err != nil {
			t.Fatal(err)
		}
		stored := Stored{Verdicts: OpenVerdicts([]catalog.Run{{Kind: catalog.RestoreRecords, Detail: detail}}, nil)}
		found := stored.Judge("dcs", time.Now(), Objectives{})
		if slices.ContainsFunc(found, func(f message.Finding) bool { return f.Irreversible }) != want {
			t.Errorf("%s in the record of a restore: %+v", verdict, found)
		}
	}
}

// A rebuild offers to acknowledge a loss. It must not offer that for a client that is not back.
func TestMayHaveLoss(t *testing.T) {
	unproven := []agents.Check{{Name: agents.CheckBaseline}}
	for _, test := range []struct {
		verdict agents.Verdict
		want    bool
	}{
		{agents.Verdict{Verdict: agents.DataLossSuspected, Checks: unproven}, true},
		{agents.Verdict{Verdict: agents.Converged, OK: true, Checks: unproven}, true},
		{agents.Verdict{Verdict: agents.NotBack, Checks: unproven}, false},
	} {
		detail, err := json.Marshal(restore.Report{Agents: []agents.Verdict{test.verdict}})
		open := OpenVerdicts([]catalog.Run{{Kind: catalog.RestoreRecords, Detail: detail}}, nil)
		if err != nil || len(open) != 1 || open[0].MayHaveLoss != test.want {
			t.Errorf("%s: %+v, %v", test.verdict.Verdict, open, err)
		}
	}
}
