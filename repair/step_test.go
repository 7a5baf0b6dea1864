package repair

import (
	"reflect"
	"testing"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

func TestChooseStep(t *testing.T) {
	var (
		skipped     = Step{IsSkipped: true}
		planned     = Step{Switches: []message.Flag{message.Switch("--plan")}}
		confirmed   = Step{Switches: []message.Flag{message.Switch("--yes")}}
		commandAsks = Step{Question: CommandAsks}
		callerAsks  = Step{Question: CallerAsks}
	)
	for _, c := range []struct {
		action                   diagnosis.Action
		purpose                  diagnosis.Purpose
		plain, withYes, withPlan Step
	}{
		{diagnosis.Restore, diagnosis.ToRebuild, commandAsks, confirmed, planned},
		{diagnosis.ReplaceMember, 0, commandAsks, confirmed, planned},
		{diagnosis.RestoreKeys, 0, commandAsks, confirmed, planned},
		{diagnosis.Defrag, 0, callerAsks, confirmed, planned},
		{diagnosis.Restore, diagnosis.ToFinishRun, callerAsks, confirmed, skipped},
		{diagnosis.ReplaceMember, diagnosis.ToFinishRun, callerAsks, confirmed, skipped},
		{diagnosis.Rollback, 0, callerAsks, confirmed, skipped},
		{diagnosis.StartMembers, 0, callerAsks, confirmed, skipped},
		{diagnosis.EndAlarm, 0, callerAsks, confirmed, skipped},
		{diagnosis.Backup, 0, Step{}, Step{}, skipped},
	} {
		for request, want := range map[*Request]Step{
			{}: c.plain, {Yes: true}: c.withYes, {Plan: true}: c.withPlan, {Plan: true, Yes: true}: c.withPlan,
		} {
			got := request.ChooseStep(diagnosis.Remedy{Action: c.action, Purpose: c.purpose})
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s for purpose %d with %+v: %+v, want %+v", c.action, c.purpose, request, got, want)
			}
		}
	}
}
