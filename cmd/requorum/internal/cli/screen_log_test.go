package cli

import (
	"errors"
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/progress"
)

func TestScreenLogHasTheSameLinesAtEachLevel(t *testing.T) {
	const (
		stage = "[dcs] stage starts (run=r1, stage=upload)\n"
		usual = "[dcs] stored backup b1\n[dcs] error: the backup has failed: a: b (store=main)\n"
	)
	for level, want := range map[slog.Level]string{slog.LevelInfo: usual, slog.LevelDebug: stage + usual} {
		var screen strings.Builder
		log := newLineLog(&screen, level, formatForScreen).With("cluster", "dcs", "run", "r1")

		(&progress.StageLog{Log: log}).Start("upload", 0)
		log.Info("stored backup b1", "backup", "b1", "error", nil)
		log.Error("the backup has failed", "outcome", "failed", "store", "main", "error", errors.New("a:\n  b"))

		if got := regexp.MustCompile(`(?m)^\d\d:\d\d:\d\d `).ReplaceAllString(screen.String(), ""); got != want {
			t.Errorf("at level %s, the screen shows:\n%swant:\n%s", level, got, want)
		}
	}
}
