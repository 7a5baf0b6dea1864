package progress

import (
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// StageLog logs the stages of a scheduled run.
type StageLog struct {
	Log *slog.Logger

	mu    sync.Mutex
	began map[string]time.Time
}

func (s *StageLog) Start(stage string, _ int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.began == nil {
		s.began = map[string]time.Time{}
	}
	s.began[stage] = time.Now()
	s.Log.Debug("stage starts", "stage", stage)
}

func (*StageLog) Advance(string, int64) {}

func (s *StageLog) Done(stage, detail string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Log.Debug("stage is done", "stage", stage, "took", time.Since(s.began[stage]).Round(time.Millisecond),
		"detail", detail)
}

// Say logs a line about the run.
func (s *StageLog) Say(format string, args ...any) { s.Log.Info(fmt.Sprintf(format, args...)) }
