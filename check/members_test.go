package check

import (
	"testing"

	"github.com/requorum/requorum/internal/diagnosis"
)

func TestDescribeMembers(t *testing.T) {
	withLearner := func(o diagnosis.Survey, hasAnswered bool) diagnosis.Survey {
		o.Members = append(o.Members, diagnosis.ObservedMember{Learner: true, Answered: hasAnswered})
		return o
	}
	oneTwice := three(func(o *diagnosis.Survey) { o.Members[0].ID, o.Healthy, o.Unasked = o.Members[1].ID, 2, 1 })
	for want, o := range map[string]diagnosis.Survey{
		"3 of 3 members healthy": three(nil),
		"2 of 3 members healthy": oneTwice,
		"0 of 3 members healthy": three(down(0, 1, 2)),

		"3 of 3 members healthy, and 1 learner":                   withLearner(three(nil), true),
		"2 of 3 members healthy, and 1 learner without an answer": withLearner(three(down(2)), false),

		"etcd was not asked":          {},
		"health of 3 members unknown": members("hung", "hung", "hung"),
	} {
		c := Result{Survey: o, Serving: o.Serving()}
		if got := c.DescribeMembers(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	if listed := listMembers(oneTwice); len(listed) != 2 {
		t.Errorf("a member with two endpoints is listed twice: %+v", listed)
	}
}
