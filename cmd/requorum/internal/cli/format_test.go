package cli

import (
	"testing"

	"github.com/requorum/requorum/agents"
)

func TestFailedCheckIsNoStatement(t *testing.T) {
	got := DescribeCheck(agents.Check{Name: "all nodes are back", Detail: "no answer from pg2"})
	if want := "NO 'all nodes are back' is not proven: no answer from pg2"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
