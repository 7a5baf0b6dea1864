package check

import (
	"testing"

	"github.com/requorum/requorum/internal/message"
)

func TestCombinedAdvice(t *testing.T) {
	byHand := func(step string) message.Finding { return NewFinding(message.Warning, ProblemMemberDown, "down", step) }
	offer := byHand("").Offering
	repair, check := message.Run("repair", "dcs"), message.Run("check", "dcs")

	for name, c := range map[string]struct {
		first, second message.Finding
		isAdded       bool
	}{
		"no advice":                 {byHand("start m1"), byHand(""), false},
		"the same step":             {byHand("start m1"), byHand("start m1"), false},
		"a step with similar words": {byHand("start m10"), byHand("start m1"), true},
		"the step of a choice":      {offer(repair.After("start m1")), byHand("start m1"), false},
		"one of the choices":        {offer(repair, check), offer(check), false},
		"the command of a choice":   {offer(repair.Noting("starts m1")), offer(repair), false},
		"a further choice":          {offer(repair), offer(repair, check), true},
		"a further condition":       {offer(repair), offer(repair.OnlyIf("m1 is off")), true},
	} {
		want := c.first.Advice
		if c.isAdded {
			want += "; " + c.second.Advice
		}

		got := ByName([]message.Finding{c.first, c.second, c.second})[0].Advice
		if got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
