package repair

import (
	"reflect"
	"testing"

	"github.com/requorum/requorum/internal/diagnosis"
)

func TestChooseStep(t *testing.T) {
	var (
		skipped     = remedyStep{IsSkipped: true}
		planned     = remedyStep{Mode: planning}
		answered    = remedyStep{Mode: confirmed}
		commandAsks = remedyStep{Asker: workflowAsks}
		callerAsks  = remedyStep{Asker: repairAsks}
	)
	for _, c := range []struct {
		action                   diagnosis.Action
		purpose                  diagnosis.Purpose
		plain, withYes, withPlan remedyStep
	}{
		{diagnosis.Restore, diagnosis.ToRebuild, commandAsks, answered, planned},
		{diagnosis.ReplaceMember, 0, commandAsks, answered, planned},
		{diagnosis.RestoreKeys, 0, commandAsks, answered, planned},
		{diagnosis.Defrag, 0, callerAsks, answered, planned},
		{diagnosis.Restore, diagnosis.ToFinishRun, callerAsks, answered, skipped},
		{diagnosis.ReplaceMember, diagnosis.ToFinishRun, callerAsks, answered, skipped},
		{diagnosis.Rollback, 0, callerAsks, answered, skipped},
		{diagnosis.StartMembers, 0, callerAsks, answered, skipped},
		{diagnosis.EndAlarm, 0, callerAsks, answered, skipped},
		{diagnosis.Backup, 0, remedyStep{}, remedyStep{}, skipped},
	} {
		for request, want := range map[*Request]remedyStep{
			{}: c.plain, {Yes: true}: c.withYes, {Plan: true}: c.withPlan, {Plan: true, Yes: true}: c.withPlan,
		} {
			got := request.chooseStep(diagnosis.Remedy{Action: c.action, Purpose: c.purpose})
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s for purpose %d with %+v: %+v, want %+v", c.action, c.purpose, request, got, want)
			}
		}
	}
}
