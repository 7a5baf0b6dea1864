package interim

import (
	"context"
	"errors"
	"testing"

	"github.com/requorum/requorum/internal/history/decide"
)

// answers is an Inspector. Asking for a fact that is nil is an error.
type answers struct {
	hosts     *Hosts
	cluster   *Cluster
	isDamaged bool
}

var errAsked = errors.New("a needless request was made")

func answer[T any](fact *T) (zero T, err error) {
	if fact == nil {
		return zero, errAsked
	}
	return *fact, nil
}

func (a answers) InspectHosts(context.Context) (Hosts, error)   { return answer(a.hosts) }
func (a answers) ProbeCluster(context.Context) (Cluster, error) { return answer(a.cluster) }
func (a answers) HasDamagedDir(context.Context) bool            { return a.isDamaged }

func TestJudgeUnfinished(t *testing.T) {
	var (
		restore     = Run{IsRestore: true}
		proven      = Run{IsRestore: true, IsProven: true}
		drill       = Run{IsRestore: true, IsLiveDrill: true}
		replacement = Run{IsReplacement: true}
		rollback    = Run{}

		same         = Command{}
		otherSource  = Command{HasOtherSource: true}
		otherVersion = Command{HasOtherVersion: true}
		without      = Command{HasOtherMembers: true, LeavesOutMember: true}
		replaceAll   = Command{ReplacesHealthy: true}

		staged    = &Hosts{}
		exchanged = &Hosts{HasExchanged: true}
		opened    = &Hosts{IsOpened: true}
		released  = &Hosts{IsOpened: true, NeedsNewHold: true}
		degraded  = &Hosts{IsOpened: true, IsOtherStopped: true}

		down    = &Cluster{Quorum: decide.QuorumNo}
		unknown = &Cluster{Quorum: decide.QuorumUnknown}
		serves  = &Cluster{Quorum: decide.QuorumYes, Serving: []string{"m1"}}
		other   = &Cluster{Quorum: decide.QuorumYes, Serving: []string{"m1"}, IsOther: true}

		keep  = Verdict{Action: Keep}
		check = Verdict{Action: CheckWrites}
	)
	for _, c := range []struct {
		name    string
		run     Run
		command Command
		hosts   *Hosts   // nil if they must not be asked
		cluster *Cluster // the same
		want    Verdict
	}{
		{"a newer format", Run{HasNewerFormat: true}, otherSource, nil, nil, keep},
		{"abandoned", Run{IsAbandoned: true}, otherSource, nil, nil, keep},
		{"at work", Run{IsAtWork: true}, otherSource, nil, nil, keep},
		{"a silent host", restore, otherSource, &Hosts{HasSilent: true}, nil, keep},
		{"left behind with dirs", restore, same, &Hosts{IsLeftBehind: true, HasLeftDirs: true}, nil, keep},
		{"left behind without dirs", restore, same, &Hosts{IsLeftBehind: true}, nil, Verdict{End, LeftBehind}},

		{"opened", restore, same, opened, nil, keep},
		{"opened, a dir is lost", restore, without, &Hosts{IsOpened: true, HasLostDir: true}, serves, Verdict{End, LostDir}},
		{"opened, other members", restore, without, opened, serves, Verdict{End, OtherMembers}},
		{"opened, another version", restore, otherVersion, opened, down, Verdict{End, OtherRequest}},
		{"proven, another version", proven, otherVersion, opened, nil, keep},
		{"proven, another source", proven, otherSource, opened, serves, Verdict{End, OtherRequest}},
		{"an opened rollback, another source", rollback, otherSource, opened, nil, keep},
		{"released and down", proven, same, released, down, Verdict{End, NeedsNewHold}},
		{"released and unknown", proven, same, released, unknown, Verdict{End, NeedsNewHold}},
		{"released and serving", proven, same, released, serves, keep},

		{"staged", restore, same, staged, down, check},
		{"staged, a member is left out", restore, without, staged, down, check},
		{"staged, without a hold", restore, same, &Hosts{NeedsNewHold: true}, down, Verdict{Replan, NeedsNewHold}},
		{"exchanged", restore, same, exchanged, serves, check},
		{"exchanged, a member is left out", restore, without, exchanged, down, keep},
		{"started by hand", restore, otherSource, exchanged, &Cluster{IsOfRun: true}, keep},
		{"a staged rollback", rollback, same, staged, serves, keep},

		{"a staged drill", drill, same, staged, nil, keep},
		{"an exchanged drill", drill, same, exchanged, down, check},
		{"a drill, another source", drill, otherSource, staged, down, check},
		{"a drill, another drill", drill, Command{IsLiveDrill: true}, staged, serves, check},

		{"a replacement", replacement, same, staged, serves, keep},
		{"a replacement without a quorum", replacement, same, staged, down, Verdict{End, NoQuorum}},
		{"a replacement without answers", replacement, same, staged, unknown, Verdict{End, NoQuorum}},
		{"a replacement in another cluster", replacement, same, staged, other, Verdict{End, OtherCluster}},
		{"a replacement is given up", replacement, replaceAll, staged, serves, Verdict{End, WholeReplaced}},
		{"an opened replacement", replacement, replaceAll, opened, nil, keep},
		{"an opened replacement, one is stopped", replacement, same, degraded, serves, keep},
		{"an opened replacement without a quorum", replacement, same, degraded, down, Verdict{End, NoQuorum}},
	} {
		c.run.Command = c.command
		got, err := JudgeUnfinished(t.Context(), c.run, answers{hosts: c.hosts, cluster: c.cluster})
		if got != c.want || err != nil {
			t.Errorf("%s: got %v, %v; want %v", c.name, got, err, c.want)
		}
	}
}

func TestDamageEndsAnOpenedRun(t *testing.T) {
	ask := answers{hosts: &Hosts{IsOpened: true}, cluster: &Cluster{}, isDamaged: true}
	got, err := JudgeUnfinished(t.Context(), Run{IsRestore: true}, ask)
	if got != (Verdict{End, DamagedDir}) || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestFailedRequestDecidesNothing(t *testing.T) {
	for _, hosts := range []*Hosts{nil, {}, {IsOpened: true, HasLostDir: true}} {
		got, err := JudgeUnfinished(t.Context(), Run{IsRestore: true}, answers{hosts: hosts})
		if got != (Verdict{}) || !errors.Is(err, errAsked) {
			t.Errorf("hosts %+v: got %v, %v", hosts, got, err)
		}
	}
}
