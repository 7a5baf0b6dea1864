package repair

import (
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// A Step is how one remedy is applied. It does not change what the remedy does.
type Step struct {
	IsSkipped bool           // a plan is asked for, and the remedy has no plan to show
	Switches  []message.Flag // for the command of the remedy: --plan or --yes
	Question  Question
}

// A Question is who asks for the confirmation of a step. Each question needs a terminal.
type Question int

const (
	NoQuestion  Question = iota
	CommandAsks          // after it has shown its own plan
	CallerAsks           // before the step
)

// ChooseStep returns how a remedy is applied.
func (r Request) ChooseStep(remedy diagnosis.Remedy) Step {
	isHarmless := remedy.Action == diagnosis.Backup // it changes nothing in the cluster
	endsRun := remedy.Purpose == diagnosis.ToFinishRun || remedy.Action == diagnosis.Rollback
	showsPlan := remedy.Action.IsCommand() && !endsRun && !isHarmless
	alwaysAsks := showsPlan && remedy.Action != diagnosis.Defrag // defrag asks only before a pause

	switch {
	case r.Plan && showsPlan:
		return Step{Switches: []message.Flag{message.Switch("--plan")}}
	case r.Plan:
		return Step{IsSkipped: true}
	case isHarmless:
		return Step{Question: NoQuestion}
	case r.Yes:
		return Step{Switches: []message.Flag{message.Switch("--yes")}}
	case alwaysAsks:
		return Step{Question: CommandAsks}
	}
	return Step{Question: CallerAsks}
}
