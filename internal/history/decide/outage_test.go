package decide

import (
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/text/advice"
)

// In every combination of three disks, a start is advised only for a disk that fits. Without a quorum, all are read.
func TestOutageStartsOnlyOnDisksThatWereRead(t *testing.T) {
	names := []string{"m1", "m2", "m3"}
	for n := range 4 * 4 * 4 * 2 * 2 {
		o := Outage{Cluster: "dcs", Voters: 3, Serves: n&64 != 0, Forked: n&128 != 0,
			Unfit: map[string]string{}, Unread: map[string]string{}}
		for i, name := range names {
			switch n >> (2 * i) & 3 {
			case 0:
				o.Fit = append(o.Fit, name)
			case 1:
				o.Empty = append(o.Empty, name)
			case 2:
				o.Unfit[name] = "damaged"
			default:
				o.Unread[name] = "slow"
			}
		}
		starts := func(choices []advice.Choice) bool {
			return strings.Contains(advice.Of(choices...).Sentence(), "systemctl start")
		}
		isSafe := len(o.Fit) >= 2 && len(o.Unread) == 0 && !o.Forked
		if choices := o.AdviseQuorum(); starts(choices) != isSafe {
			t.Errorf("%+v: %+v", o, choices)
		}
		for _, name := range names {
			found, choices := o.AdviseMember(name)
			if starts(choices) != (o.Serves && slices.Contains(o.Fit, name)) || !strings.Contains(found, o.Unread[name]) {
				t.Errorf("%+v: %s: %s, %+v", o, name, found, choices)
			}
		}
	}
}

func TestOutageStarters(t *testing.T) {
	for _, tc := range []struct {
		fit        string
		leaderless int
		want       string
	}{
		{"m1 m2", 1, "m1 or m2"}, {"m1 m2", 0, "m1 and m2"}, {"m1 m2 m3", 0, "2 of m1, m2, m3"}, {"m1", 0, ""},
		{"m1", 2, ""},
	} {
		if got := (Outage{Voters: 3, Fit: strings.Fields(tc.fit), Leaderless: tc.leaderless}).Starters(); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

func TestPodIsNotStartedBySystemd(t *testing.T) {
	o := Outage{Voters: 1, Fit: []string{"m1"}, Machines: map[string]Machine{"m1": {Start: "start the pod db/m1"}}}
	got := advice.Of(o.AdviseQuorum()...).Sentence()
	if strings.Contains(got, "systemctl") || !strings.Contains(got, "start the pod db/m1") {
		t.Errorf("the advice is %q", got)
	}
}
