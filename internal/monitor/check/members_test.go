package check

import (
	"errors"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/restore"
)

// What was learned on the members' own hosts corrects what is concluded from here, and nothing that is unknown is
// called lost.
func TestDiagnosed(t *testing.T) {
	seen := func(proves ...cluster.Answer) health.Observation {
		o := health.Observation{Voters: len(proves)}
		for _, p := range proves {
			o.Members = append(o.Members, health.Member{Proves: p})
		}
		return o
	}
	const alone, stopped, silent = cluster.AnswerNoLeader, cluster.AnswerNothingListens, cluster.AnswerUnknown
	for name, tc := range map[string]struct {
		d        restore.Diagnosis
		o        health.Observation
		serving  health.Serving
		severity problem.Severity
		what     string
	}{
		"serving": {restore.Diagnosis{State: restore.StateServing, What: "it is healthy"},
			seen(stopped, stopped, stopped), health.ServingYes, problem.Unknown, "it is healthy"},
		"stopped": {restore.Diagnosis{State: restore.StateStopped, What: "start etcd on m0 and m1"},
			seen(silent, silent, silent), health.ServingNo, problem.Critical, "start etcd on m0 and m1"},
		"stopped, and one has no data": {restore.Diagnosis{State: restore.StateStopped, What: "start etcd on m0 and m1"},
			seen(stopped, stopped, stopped), health.ServingNo, problem.Critical, "start etcd on m0 and m1"},
		"lost": {restore.Diagnosis{State: restore.StateLost, What: "it is lost"},
			seen(silent, silent, silent), health.ServingNo, problem.Critical, "it is lost"},
		"unknown": {restore.Diagnosis{State: restore.StateUnknown, What: "it is unknown"},
			seen(stopped, stopped, stopped), health.ServingUnknown, problem.Unknown, "it is unknown"},
		"unknown, and one is cut off": {restore.Diagnosis{State: restore.StateUnknown, What: "it is unknown"},
			seen(alone, silent, silent), health.ServingUnknown, problem.Critical, "it is unknown"},
	} {
		c := &Result{}
		if p := c.diagnosed(tc.d, tc.o); c.Serving != tc.serving || p.Severity != tc.severity ||
			!strings.Contains(p.What, tc.what) {
			t.Errorf("%s: serving %s, %s: %s; want %s, %s: %s", name, c.Serving, p.Severity, p.What, tc.serving,
				tc.severity,
				tc.what)
		}
	}
}

func TestDescribeMembers(t *testing.T) {
	up, down := Member{Healthy: true}, Member{}
	learner, silent := Member{Version: "3.5.35", Learner: true}, Member{Learner: true}
	for want, test := range map[string]struct {
		members []Member
		serving health.Serving
	}{
		"3 of 3 members healthy":                {[]Member{up, up, up}, health.ServingYes},
		"3 of 3 members healthy, and 1 learner": {[]Member{up, up, up, learner}, health.ServingYes},
		"2 of 3 members healthy, and 1 learner without an answer": {[]Member{up, up, down, silent},
			health.ServingYes},
		"0 of 3 members healthy":      {[]Member{down, down, down}, health.ServingNo},
		"no member was reached":       {nil, health.ServingUnknown},
		"health of 3 members unknown": {[]Member{down, down, down}, health.ServingUnknown},
	} {
		if got := DescribeMembers(test.members, test.serving); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// If the diagnosis fails as a whole, check names the unread disk, and does not advise itself without a repair.
func TestAdviseUnread(t *testing.T) {
	down := health.NewFinding(problem.Warning, health.MemberDown, "m1 is stopped", "")
	down.NeedsDisks = true
	problems := []health.Finding{down.Offering(decide.Outage{Cluster: "dcs"}.ReadDisks())}
	adviseUnread("dcs", problems, errors.New("too slow"))
	if p := problems[0]; !strings.HasSuffix(p.What, "its disk was not read (too slow)") ||
		!strings.HasPrefix(p.Advice, "before you start a member, repair") {
		t.Errorf("got %+v", p)
	}
}
