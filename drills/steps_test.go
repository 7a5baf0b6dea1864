package drills

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/restore"
)

// The steps of a drill have the times of the restore's stages, although these overlap, and name the stage that failed.
func TestRestoreSteps(t *testing.T) {
	begun := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	stage := func(name string, at, seconds float64, done bool) restore.StageTime {
		return restore.StageTime{
			Name: name, Started: begun.Add(time.Duration(at * float64(time.Second))), Seconds: seconds, Done: done,
		}
	}
	prepared := []restore.StageTime{stage("fetch", 2, 5, true), stage("edit", 7, 3, true), stage("predict", 8, 6, true)}
	broken := errors.New("broken")
	for name, c := range map[string]struct {
		stages []restore.StageTime
		err    error
		steps  string
		failed string
	}{
		"success": {
			stages: append(prepared, stage("stage", 10, 9, true)),
			steps:  "checks 2, fetch 5, edit 3, predict 6, stage 9",
		},
		"refused before the first stage": {err: &restore.ChecksError{}, steps: "checks 20", failed: "checks"},
		"failed fetch": {
			stages: []restore.StageTime{stage("fetch", 2, 5, false)}, err: fmt.Errorf("store: %w", broken),
			steps: "checks 2, fetch 5", failed: "fetch",
		},
		"failed prediction": {
			stages: []restore.StageTime{stage("edit", 2, 5, true), stage("predict", 3, 9, false)}, err: broken,
			steps: "checks 2, edit 5, predict 9", failed: "predict",
		},
		"refused while the prediction runs": {
			stages: []restore.StageTime{stage("edit", 2, 5, true), stage("predict", 3, 4, false)},
			err:    agents.JoinRefusals([]agents.Refusal{{What: "something"}}),
			steps:  "checks 2, edit 5", failed: "checks",
		},
		"stopped on the hosts": {
			stages: append(prepared, stage("stage", 10, 1, false)),
			err:    &restore.Stopped{Step: restore.StepStage, Err: broken},
			steps:  "checks 2, fetch 5, edit 3, predict 6, stage 1", failed: "stage",
		},
		"stopped before any stage": {
			err: &restore.Stopped{Step: restore.StepLock, Err: broken}, steps: "checks 20, lock 0", failed: "lock",
		},
		"agents that do not register": {
			stages: []restore.StageTime{stage("prove", 2, 1, true), stage("agents", 3, 9, true)},
			err:    restore.ErrAgents,
			steps:  "checks 2, prove 1, agents 9", failed: "agents",
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := stepLog{now: func() time.Time { return begun.Add(20 * time.Second) }}
			err := l.addRestore(begun, restore.Report{Times: slices.Clone(c.stages)}, c.err)
			steps, failed := "", ""
			for i, s := range l.steps {
				if i > 0 {
					steps += ", "
				}
				steps += fmt.Sprintf("%s %.0f", s.Name, s.Seconds)
				if !s.OK {
					failed += s.Name
				}
			}
			if steps != c.steps || failed != c.failed {
				t.Errorf("the steps are %q and %q failed, expected %q and %q", steps, failed, c.steps, c.failed)
			}
			var at *stepError
			if errors.As(err, &at) != (c.failed != "") || at != nil && at.step != c.failed {
				t.Errorf("the error is %v, expected one of step %q", err, c.failed)
			}
		})
	}
}

func TestTimelineHasNoStoredNames(t *testing.T) {
	for name := range stepTexts {
		page, err := (&Report{Steps: []Step{{Name: name}}}).Page()
		if err != nil || strings.Contains(string(page), ">"+name+"<") {
			t.Errorf("the page shows the step %s by its stored name: %v", name, err)
		}
	}
}
