package service

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
)

func TestLogOfRuns(t *testing.T) {
	errFull := errors.New("full")
	for _, test := range []struct {
		run    jobRun
		result jobResult
		want   []string // a part of each line at the default level
	}{
		{jobRun{Kind: KindSnapshot, extra: forCapture}, jobResult{Outcome: ok, Backup: "b1"}, []string{
			`INFO msg="taking a backup, as the starting point for capturing changes"`,
			`INFO msg="stored backup b1 (0s)" outcome=ok`}},
		{jobRun{Kind: KindSnapshot, extra: onRequest}, jobResult{Outcome: failed, Err: errFull}, []string{
			`INFO msg="starting an extra backup, because it was requested"`,
			`ERROR msg="the backup has failed" outcome=failed`}},
		{jobRun{Kind: KindSnapshot, extra: forMembers}, jobResult{Outcome: partly, Err: errFull}, []string{
			`INFO msg="starting an extra backup, because the newest backup does not have the present members"`,
			`ERROR msg="the backup has ended with an error" outcome=partly`}},
		{jobRun{Kind: KindExpire}, jobResult{Outcome: ok}, nil},
		{jobRun{Kind: KindExpire}, jobResult{Outcome: skipped, Err: errFull}, []string{
			`WARN msg="the deletion of old backups is skipped" outcome=skipped`}},
	} {
		var text strings.Builder
		log := slog.New(slog.NewTextHandler(&text, nil))
		logStart(t.Context(), log, test.run)
		logEnd(t.Context(), log, test.run, test.result)

		if got := strings.Count(text.String(), "\n"); got != len(test.want) {
			t.Errorf("%d lines, want %d:\n%s", got, len(test.want), &text)
		}
		for _, want := range test.want {
			if !strings.Contains(text.String(), want) {
				t.Errorf("the log lacks %s:\n%s", want, &text)
			}
		}
	}
}
