package repair

import (
	"testing"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/monitor/check"
	"github.com/requorum/requorum/internal/recovery/repair"
)

// The last line says that etcd serves if only a machine is off, but not if it also takes no writes.
func TestLastLineWithOneMachineOff(t *testing.T) {
	for isFull, want := range map[bool]string{
		false: "serves without m3, which only you can bring back", true: "is not repaired, and nothing was changed",
	} {
		facts := diagnosis.Facts{NoSpace: isFull, Hosts: diagnosis.Hosts{Access: diagnosis.HostsAsked},
			Members: []diagnosis.Member{
				{Name: "m1", Answer: diagnosis.Serves}, {Name: "m2", Answer: diagnosis.Serves}, {Name: "m3"}}}
		r := repairRun{checked: &check.Result{Facts: facts}}
		got, code := r.judge(repair.Result{Diagnosis: diagnosis.Find(facts)}, repaired{})
		if got != want || code != cli.ExitError {
			t.Errorf("got %q with exit code %d, want %q", got, code, want)
		}
	}
}

func TestLastLineNamesMissingMembersAfterARemedy(t *testing.T) {
	facts := diagnosis.Facts{Hosts: diagnosis.Hosts{Access: diagnosis.HostsAsked}, Members: []diagnosis.Member{
		{Name: "m1", Answer: diagnosis.Serves}, {Name: "m2", Answer: diagnosis.Serves}, {Name: "m3"}}}
	r := repairRun{checked: &check.Result{Facts: facts},
		steps: []repairStep{{Cause: diagnosis.CauseReport{Kind: diagnosis.QuorumLost}}}}
	got, code := r.judge(repair.Result{Diagnosis: diagnosis.Find(facts)}, repaired{})
	if got != "serves without m3, so it is only partly repaired" || code != cli.ExitPartly {
		t.Errorf("got %q with exit code %d", got, code)
	}
}
