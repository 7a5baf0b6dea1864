package cli

import (
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
)

func TestAdviceIsNotRepeated(t *testing.T) {
	const want = "power that machine off"
	err := agents.JoinRefusals([]agents.Refusal{{What: "m2 is not gone", Flag: want},
		{What: "m3 is not gone", Flag: want}})
	if got := cluster.AdviceIn(err); got != want {
		t.Errorf("the advice is %q", got)
	}
}
