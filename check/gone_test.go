package check

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/storage/catalog"
)

// A machine is gone until its member serves again. Otherwise check would overlook a node on its successor.
func TestMachinesAreGoneUntilReplaced(t *testing.T) {
	ended := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	runs := []catalog.Run{
		{Started: ended.Add(-time.Minute), Ended: ended, Detail: json.RawMessage(
			`{"without": ["m2", "m3", "m4"], "gone": {"m2": ["m2", "10.0.0.2"], "m3": ["m3"]}}`)},
		{Started: ended.Add(time.Hour), Detail: json.RawMessage(`{"members": [{"name": "m3", "healthy": true}]}`)},
	}
	for n, want := range []string{"[]", "[[m2 10.0.0.2] [m3]]", "[[m2 10.0.0.2]]"} {
		if got := fmt.Sprint(findGoneMachines(runs[:n])); got != want {
			t.Errorf("after %d runs, gone are %s, want %s", n, got, want)
		}
	}
}

func TestFailedCheckIsNoStatement(t *testing.T) {
	v := agents.Verdict{Name: "main", Verdict: agents.Converged, OK: true,
		Checks: []agents.Check{{Name: "all nodes are back", Detail: "gone: m2"}}}
	if got := DescribeVerdict(v); got != "main: its nodes follow one leader; gone: m2" {
		t.Errorf("the verdict is %q", got)
	}
	v.Verdict, v.OK = agents.NotBack, false
	if got := DescribeVerdict(v); got != "main: NOT BACK; 'all nodes are back' is not proven: gone: m2" {
		t.Errorf("the verdict is %q", got)
	}
}
