package repair

import (
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// A remedyStep is how one remedy is applied. It does not change what the remedy does.
type remedyStep struct {
	IsSkipped bool // a plan is asked for, and the remedy has no plan to show
	Mode      mode
	Asker     asker
}

// A mode is how the workflow of a remedy is confirmed.
type mode int

const (
	asking    mode = iota // it shows its plan, and asks
	confirmed             // as with --yes
	planning              // as with --plan
)

func (m mode) runRequest() cluster.RunRequest {
	return cluster.RunRequest{Plan: m == planning, Yes: m == confirmed, ByRepair: true}
}

func (m mode) flags() []message.Flag {
	switch m {
	case confirmed:
		return []message.Flag{message.Switch("--yes")}
	case planning:
		return []message.Flag{message.Switch("--plan")}
	}
	return nil
}

// An asker is who asks for the confirmation of a step. Each question needs a terminal.
type asker int

const (
	noQuestion   asker = iota
	workflowAsks       // after it has shown its own plan
	repairAsks         // before the step
)

// chooseStep returns how a remedy is applied.
func (r Request) chooseStep(remedy diagnosis.Remedy) remedyStep {
	isHarmless := remedy.Action == diagnosis.Backup // it changes nothing in the cluster
	endsRun := remedy.Purpose == diagnosis.ToFinishRun || remedy.Action == diagnosis.Rollback
	hasPlan := remedy.Action.IsCommand() || remedy.Action == diagnosis.ReinstateScope
	showsPlan := hasPlan && !endsRun && !isHarmless
	alwaysAsks := showsPlan && remedy.Action != diagnosis.Defrag // defrag asks only before a pause

	switch {
	case r.Plan && showsPlan:
		return remedyStep{Mode: planning}
	case r.Plan:
		return remedyStep{IsSkipped: true}
	case isHarmless:
		return remedyStep{Asker: noQuestion}
	case r.Yes:
		return remedyStep{Mode: confirmed}
	case alwaysAsks:
		return remedyStep{Asker: workflowAsks}
	}
	return remedyStep{Asker: repairAsks}
}
