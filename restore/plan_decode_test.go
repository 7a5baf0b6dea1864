package restore

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

const releasedPlan = `{
	"source": {
		"note": "the data of m1, raft term 2, index 9; rebuilt",
		"gap": "the raft logs of only 1 of 3 members were read in full: writes that they lack are lost"
	},
	"checks": [
		{"name": "flags", "status": "unknown", "detail": "as configured, but not all of etcd's settings can be seen"},
		{"name": "flags", "status": "unknown", "detail": "not found, so not compared with the configuration"}
	],
	"notes": ["check it. In detail: slots"],
	"gate": {"db": {"detail": "pg1 was the primary; pg2: replica"}}
}`

func decodePlan(t *testing.T, text string) (p Plan) {
	t.Helper()
	err := json.Unmarshal([]byte(text), &p)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestReleasedPlanGetsCodes(t *testing.T) {
	p := decodePlan(t, releasedPlan)
	if s := p.Source; s.ShortNote == nil || *s.ShortNote != "rebuilt" || s.FewLogs.Read != 1 || s.FewLogs.Voters != 3 {
		t.Errorf("source: %+v", s)
	}
	if !p.Checks[0].Quiet || p.Checks[1].Quiet {
		t.Errorf("only the first check has seen flags: %#v", p.Checks)
	}
	if p.ShortNotes[p.Notes[0]] != "check it" || p.Gate["db"].Short != "pg1 was the primary" {
		t.Errorf("short texts: %q, %q", p.ShortNotes, p.Gate["db"].Short)
	}

	for basis, want := range map[string]MomentKind{
		"the cluster still serves":    MomentServing,
		"last write in the WAL of m1": MomentLastWrite,
		"record of run r1":            MomentStored,
	} {
		got := decodePlan(t, `{"last_served": {"basis": "`+basis+`"}}`).LastServed.Kind
		if got != want {
			t.Errorf("%s: got %q, want %q", basis, got, want)
		}
	}
}

// A run that is resumed must not depend on the words of its plan.
func TestStoredPlanKeepsCodes(t *testing.T) {
	want := Plan{
		Source:     Source{Note: "a", ShortNote: new(""), Gap: "b", FewLogs: history.FewLogs{Read: 1, Voters: 3}},
		LastServed: Moment{Basis: "c", Kind: MomentServing},
		Checks:     []message.Finding{{Name: "flags", Severity: message.UnknownSeverity, What: "d", Quiet: true}},
		Notes:      []string{"e, f"},
		ShortNotes: map[string]string{"e, f": "e"},
		Gate:       map[string]agents.Baseline{"db": {Detail: "g; h; i", Short: "g; h"}},
	}
	text, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}

	got := decodePlan(t, string(text))
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestHigherFormatIsRefused(t *testing.T) {
	_, err := new(call).fit(Plan{Format: planFormat + 1})
	if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("newer requorum (format %d)", planFormat+1)) {
		t.Errorf("got %v, want the advice to continue with the newer version", err)
	}
}
