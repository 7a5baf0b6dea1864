package restore

import (
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/progress"
)

// stageClock measures the stages of a run while it forwards them to the progress.
type stageClock struct {
	Progress
	now func() time.Time

	mu     sync.Mutex
	stages []StageTime
}

// Start implements [Progress].
func (c *stageClock) Start(stage string, total int64) {
	c.mu.Lock()
	c.stages = append(c.stages, StageTime{Name: stage, Started: c.now().UTC()})
	c.mu.Unlock()
	c.Progress.Start(stage, total)
}

// Done implements [Progress].
func (c *stageClock) Done(stage, detail string) {
	c.mu.Lock()
	for i := range slices.Backward(c.stages) {
		if s := &c.stages[i]; s.Name == stage && !s.Done {
			s.Done, s.Detail, s.Seconds = true, detail, c.now().Sub(s.Started).Seconds()
			break
		}
	}
	c.mu.Unlock()
	c.Progress.Done(stage, detail)
}

// take returns the stages since the last call, in the order of their start.
func (c *stageClock) take() []StageTime {
	c.mu.Lock()
	defer c.mu.Unlock()
	stages := c.stages
	c.stages = nil
	for i, s := range stages {
		if !s.Done {
			stages[i].Seconds = c.now().Sub(s.Started).Seconds()
		}
	}
	return stages
}

// quietFor is how long something may take without a line for a person.
const quietFor = 3 * time.Second

// announce reports what is being waited for, if that takes longer than a moment. The caller must call end.
func (c *call) announce(format string, args ...any) (end func()) {
	ended := make(chan struct{})
	var waiting sync.WaitGroup
	waiting.Go(func() {
		select {
		case <-ended:
		case <-time.After(quietFor):
			c.Progress.Say("  "+format, args...)
		}
	})
	return func() {
		close(ended)
		waiting.Wait()
	}
}

// A narrator is a [Progress] that describes a run in its own words, so that the run reports only what is unusual.
type narrator interface {
	// Begin is called before a plan changes anything. It shows the warnings of the plan.
	Begin(plan Plan, resumed bool)
	// Warn shows a note that the report will have, too.
	Warn(note progress.FailureNote)
	// Waiting gets each preliminary verdict. Calls can run at once.
	Waiting(agents.Verdict)
}

// narrator returns the progress if it is a narrator, or nil.
func (c *call) narrator() narrator {
	n, _ := c.Progress.Progress.(narrator)
	return n
}

// warnIfUnseen prints a warning of the plan if no one sees the plan.
func (c *call) warnIfUnseen(text string) {
	if c.Confirm == nil && c.rehearsal == "" && c.narrator() == nil {
		c.Progress.Say("warning: %s", text)
	}
}
