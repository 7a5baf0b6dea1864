package restore

import (
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
)

// A run that an earlier version left unfinished has the names of its steps in its journals. Each must still lead to a
// step that can be done.
func TestSavedSteps(t *testing.T) {
	for name, c := range map[string]struct {
		kind  PlanKind
		steps string
		want  *runKind
	}{
		"restore": {PlanRestore, "prepare stage stop gate exchange allow start prove resume agents backup end",
			&restoreRun},
		"rollback": {PlanRollback, "prepare stage stop gate exchange allow start prove resume agents backup end",
			&rollbackRun},
		"replace": {PlanReplace, "stop remove add join exchange allow start promote prove resume end",
			&replaceRun},
		"revert":               {PlanRestore, "stop revert discard allow start resume end", &revertRun},
		"revert a replacement": {PlanReplace, "stop revert discard allow start resume end", &revertRun},
		"retire":               {PlanRestore, "stop revert discard end", &retireRun},
	} {
		t.Run(name, func(t *testing.T) {
			plan := Plan{Kind: c.kind}
			for step := range strings.FieldsSeq(c.steps) {
				plan.Steps = append(plan.Steps, Step{Kind: StepKind(step)})
			}
			if plan.kind() != c.want {
				t.Fatal("it is taken for another kind of run")
			}
			var defined []string
			for _, d := range plan.kind().steps {
				defined = append(defined, string(d.kind))
				if d.does == "" || d.run == nil {
					t.Errorf("step %s does nothing", d.kind)
				}
			}
			if got := strings.Join(defined, " "); got != c.steps {
				t.Errorf("steps %q, want %q", got, c.steps)
			}
		})
	}
}

// Every stage of a restore has a description.
func TestDescribeStage(t *testing.T) {
	for _, d := range restoreRun.steps {
		if does, _ := DescribeStage(string(d.kind)); does == "" || strings.Contains(does, "{") {
			t.Errorf("stage %s: %q", d.kind, does)
		}
	}
	if does, expects := DescribeStage("fetch"); does == "" || expects == "" {
		t.Errorf("stage fetch: %q, %q", does, expects)
	}
	if does, expects := DescribeStage("unknown"); does != "" || expects != "" {
		t.Errorf("an unknown stage: %q, %q", does, expects)
	}
	r := restorationOf(&Options{Members: []hostapi.Placed{{}, {}}})
	if !slices.ContainsFunc(r.planSteps(&restoreRun),
		func(s Step) bool { return s.Does == "build new data dirs beside the old ones, 2 in all" }) {
		t.Error("a plan does not say how many data dirs are built")
	}
}
