package repair

import (
	"reflect"
	"testing"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/defrag"
	"github.com/requorum/requorum/repair/undelete"
)

// pipe is a console that cannot answer.
type pipe struct{ Console }

func (pipe) CanAnswer() bool { return false }

// The request of a remedy does what the command in its report would do.
func TestRemedyMatchesItsCommand(t *testing.T) {
	r := &Run{Console: pipe{}, Answers: RebuildAnswers{Fenced: []string{"m1", "m2"}, GivenUp: []string{"pg"}}}
	source, healthy := diagnosis.Source{At: "7"}, message.Each("--replace-healthy", "dcs")
	for command, c := range map[string]struct {
		proposed diagnosis.Remedy
		want     any
	}{
		"restore dcs --at 7 --replace-healthy dcs --other-cluster --fenced m2 --gone m3 --fenced m1 " +
			"--accept-unverified pg --yes": {
			diagnosis.Remedy{Action: diagnosis.Restore, Source: source, Fenced: []string{"m2"}, Gone: []string{"m3"},
				Flags: append(healthy, message.Switch("--other-cluster"))},
			cluster.RestoreRequest{At: "7", ReplaceHealthy: "dcs", OtherCluster: true, Fenced: []string{"m2", "m1"},
				Gone: []string{"m3"}, AcceptUnverified: []string{"pg"}, Yes: true, ByRepair: true, Handover: &r.handover},
		},
		"rollback dcs --without m3 --yes": {
			diagnosis.Remedy{Action: diagnosis.Rollback, Gone: []string{"m3"}},
			cluster.RollbackRequest{Without: []string{"m3"}, Yes: true, ByRepair: true},
		},
		"replace-member dcs m2 --replace-healthy m2 --fenced old --yes": {
			diagnosis.Remedy{Action: diagnosis.ReplaceMember, Member: "m2", Fenced: []string{"old"},
				Flags: message.Each("--replace-healthy", "m2")},
			cluster.ReplaceRequest{Member: "m2", ReplaceHealthy: "m2", Fenced: []string{"old"}, Yes: true, ByRepair: true},
		},
		"restore-keys dcs --prefix /a --at 7 --yes": {
			diagnosis.Remedy{Action: diagnosis.RestoreKeys, Source: source, Flags: message.Each("--prefix", "/a")},
			undelete.KeysRequest{At: "7", Prefixes: []string{"/a"}, Yes: true},
		},
		"defrag dcs --compact --yes": {
			diagnosis.Remedy{Action: diagnosis.Defrag}, defrag.Request{Compact: true, Yes: true},
		},
	} {
		c.proposed.Cluster = "dcs"
		got, err := r.newRemedy(c.proposed, confirmed)
		if err != nil || got.Command.String() != "requorum "+command || !reflect.DeepEqual(got.Request, c.want) {
			t.Errorf("got %s with %+v, %v\nwant %s with %+v", got.Command, got.Request, err, command, c.want)
		}
	}
}

func TestRemedyDropsNoFlag(t *testing.T) {
	for _, action := range []diagnosis.Action{diagnosis.Restore, diagnosis.ReplaceMember, diagnosis.RestoreKeys} {
		proposed := diagnosis.Remedy{Action: action, Flags: []message.Flag{message.Switch("--future")}}
		if got, err := (&Run{Console: pipe{}}).newRemedy(proposed, confirmed); err == nil {
			t.Errorf("%s would run as %+v", got.Command, got.Request)
		}
	}
}
