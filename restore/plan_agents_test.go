package restore

import (
	"fmt"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/progress"
)

type lastLine struct {
	progress.Discard
	text string
}

func (l *lastLine) Say(format string, args ...any) { l.text = fmt.Sprintf(format, args...) }

// With --yes no one sees the plan, and Patroni rewinds a node before the report is there.
func TestWarningsWithoutAQuestion(t *testing.T) {
	var said lastLine
	restorationOf(&Options{Progress: &said}).agentSet.warnUnasked(map[string]agents.Baseline{
		"main": {Warnings: []string{"copy a"}}, "other": {}})
	if said.text != "warning: main: copy a" {
		t.Errorf("the last line is %q", said.text)
	}
}
