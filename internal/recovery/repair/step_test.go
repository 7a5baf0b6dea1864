package repair

import (
	"testing"

	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/text/advice"
)

func TestChooseStep(t *testing.T) {
	restore, backup, defrag := advice.Run("restore").With(advice.At("b1")), advice.Run("backup"), advice.Run("defrag")
	for name, c := range map[string]struct {
		request  Request
		kind     diagnosis.Kind
		remedy   advice.Choice
		action   Action
		question Question
		command  string
	}{
		"a restore asks itself": {kind: diagnosis.QuorumLost, remedy: restore,
			question: CommandAsks, command: "restore CLUSTER --at b1 --gone m2"},
		"--yes is passed on": {request: Request{Yes: true}, kind: diagnosis.QuorumLost, remedy: restore,
			command: "restore CLUSTER --at b1 --yes --gone m2"},
		"--plan wins over --yes": {request: Request{Plan: true, Yes: true}, kind: diagnosis.NoSpace, remedy: defrag,
			command: "defrag CLUSTER --dry-run"},
		"--from replaces the state": {request: Request{From: "file:a"}, kind: diagnosis.QuorumLost, remedy: restore,
			question: CommandAsks, command: "restore CLUSTER --gone m2 --from file:a"},
		"an unfinished run keeps its source": {request: Request{From: "file:a"}, kind: diagnosis.Unfinished, remedy: restore,
			question: CallerAsks, command: "restore CLUSTER --at b1 --gone m2"},
		"defrag asks too rarely": {kind: diagnosis.NoSpace, remedy: defrag, question: CallerAsks,
			command: "defrag CLUSTER"},
		"a backup needs no question": {remedy: backup, command: "backup CLUSTER"},
		"a start needs a question":   {kind: diagnosis.Stopped, action: StartMembers, question: CallerAsks},
		"a plan starts nothing":      {request: Request{Plan: true}, kind: diagnosis.Stopped, action: Skip},
		"a plan continues no run": {request: Request{Plan: true}, kind: diagnosis.Unfinished, remedy: restore,
			action: Skip},
		"a plan takes no backup": {request: Request{Plan: true}, remedy: backup, action: Skip},
	} {
		got := c.request.ChooseStep(diagnosis.Cause{Kind: c.kind, Remedy: &c.remedy}, []string{"m2"})
		if got.Action != c.action || got.Question != c.question ||
			c.action == RunCommand && got.Command.String() != "requorum "+c.command {
			t.Errorf("%s: %+v, want %+v", name, got, c)
		}
	}
}
