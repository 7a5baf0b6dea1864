package restore_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/restore"
)

// A plan of many scopes leaves out those whose nodes all answer. It must still show the warning of a replaced primary.
func TestPlanOfManyScopesShowsWarnings(t *testing.T) {
	t.Parallel()
	plan := restore.Plan{Gate: map[string]agents.Baseline{
		"replaced": {Detail: "b was the primary", Warnings: []string{"copy a"}},
	}}
	for i := range 5 {
		plan.Gate[fmt.Sprint("fine", i)] = agents.Baseline{Detail: "a was the primary"}
	}
	if text := plan.Text(); !strings.Contains(text, "warning   replaced: copy a\n") ||
		strings.Contains(text, "a was the primary") {
		t.Error(text)
	}
}
