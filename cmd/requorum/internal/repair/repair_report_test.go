package repair

import (
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/repair"
)

// The last line says that etcd serves if only a machine is off, but not if it also takes no writes.
func TestLastLineWithOneMachineOff(t *testing.T) {
	for isFull, want := range map[bool]string{
		false: "serves without m3, which only you can bring back", true: "is not repaired, and nothing was changed",
	} {
		facts := diagnosis.Facts{NoSpace: isFull, Hosts: diagnosis.Hosts{Access: diagnosis.HostsAsked},
			Members: []diagnosis.Member{
				{Name: "m1", Answer: diagnosis.Serves}, {Name: "m2", Answer: diagnosis.Serves}, {Name: "m3"}}}
		r := repairRun{Run: &repair.Run{Checked: &check.Result{Facts: facts}}}
		got, code := r.judge(repair.Result{Diagnosis: diagnosis.Find(facts)}, repaired{})
		if got != want || code != exitcode.Error {
			t.Errorf("got %q with exit code %d, want %q", got, code, want)
		}
	}
}

func TestLastLineNamesMissingMembersAfterARemedy(t *testing.T) {
	facts := diagnosis.Facts{Hosts: diagnosis.Hosts{Access: diagnosis.HostsAsked}, Members: []diagnosis.Member{
		{Name: "m1", Answer: diagnosis.Serves}, {Name: "m2", Answer: diagnosis.Serves}, {Name: "m3"}}}
	r := repairRun{Run: &repair.Run{Checked: &check.Result{Facts: facts},
		Steps: []repair.StepReport{{Cause: diagnosis.CauseReport{Kind: diagnosis.QuorumLost}}}}}
	got, code := r.judge(repair.Result{Diagnosis: diagnosis.Find(facts)}, repaired{})
	if got != "serves without m3, so it is only partly repaired" || code != exitcode.Partly {
		t.Errorf("got %q with exit code %d", got, code)
	}
}

func TestTimeOfARepairLacksTheWaitForAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keyboard, person := io.Pipe()
		app := cli.New(nil, cli.Streams{In: keyboard, Out: io.Discard, Err: io.Discard})
		time.AfterFunc(time.Minute, func() { fmt.Fprintln(person, "dcs") })
		if _, err := app.Ask(t.Context(), "Name? "); err != nil {
			t.Fatal(err)
		}

		r := repairRun{env: &wiring.Env{App: app},
			Run: &repair.Run{Checked: &check.Result{}, Steps: []repair.StepReport{{}}}}
		if got, _ := r.judge(repair.Result{}, repaired{OK: true, Seconds: 65}); got != "is repaired, in 5 s" {
			t.Errorf("got %q", got)
		}
	})
}
