package repair

import (
	"slices"

	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/text/advice"
)

// A Request has the flags of repair that change how a remedy is applied.
type Request struct {
	Plan bool   // nothing is changed
	Yes  bool   // answers the ordinary question
	From string // the source if a restore is needed; can be empty
}

// A Step is how one remedy is applied.
type Step struct {
	Action   Action
	Command  advice.Command // for RunCommand
	Question Question
}

// An Action is what a step does.
type Action int

const (
	RunCommand   Action = iota
	StartMembers        // those of the cause; see [Start]
	EndAlarm            // CORRUPT, if the members are proven equal
	Skip                // a plan is asked for, and the remedy has no plan to show
)

// A Question is who asks for the confirmation of a step. Each question needs a terminal.
type Question int

const (
	NoQuestion  Question = iota
	CommandAsks          // after it has shown its own plan
	CallerAsks           // before the step
)

// ChooseStep returns how the remedy of a cause is applied while these members are gone. The cause must have a remedy.
func (r Request) ChooseStep(c diagnosis.Cause, gone []string) Step {
	command, question := c.Remedy.Command, NoQuestion
	isBackup := command.Verb == "backup"
	own, isOwn := map[diagnosis.Kind]Action{diagnosis.Stopped: StartMembers, diagnosis.Corrupt: EndAlarm}[c.Kind]
	hasPlan := !isOwn && c.Kind != diagnosis.Unfinished && !isBackup
	switch {
	case r.Plan && !hasPlan:
		return Step{Action: Skip}
	case r.Plan:
		command = command.With(advice.Switch("--dry-run"))
	case isBackup: // it changes nothing in the cluster
	case r.Yes:
		command = command.With(advice.Switch("--yes"))
	case hasPlan && c.Kind != diagnosis.NoSpace: // defrag asks only before a pause
		question = CommandAsks
	default:
		question = CallerAsks
	}
	if isOwn {
		return Step{Action: own, Question: question}
	}
	if command.Verb == "restore" {
		command = command.With(advice.Each("--gone", gone...)...)
		if r.From != "" && c.Kind != diagnosis.Unfinished {
			command.Flags = append(slices.DeleteFunc(command.Flags, advice.Flag.NamesState), advice.From(r.From))
		}
	}
	return Step{Action: RunCommand, Command: command, Question: question}
}
