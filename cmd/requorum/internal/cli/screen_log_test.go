package cli

import (
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"
)

func TestScreenLogShortensOnlyOrdinaryEvents(t *testing.T) {
	var screen strings.Builder
	log := slog.New(screenLog{mu: new(sync.Mutex), w: &screen}).With("run", "r1")

	(&StageLog{Log: log}).Done("upload", "")
	log.Info("run is done", "backup", "b1")
	log.Warn("it is slow", stageKey, "upload", "why", "a:\n  b")

	want := regexp.MustCompile(`^\S+ run is done: backup=b1\n\S+ warning: it is slow: run=r1, stage=upload, why=a: b\n$`)
	if !want.MatchString(screen.String()) {
		t.Errorf("the screen shows:\n%s", &screen)
	}
}
