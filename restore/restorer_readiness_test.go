package restore

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

func TestChecksAreJudgedForARunningCluster(t *testing.T) {
	trial := &readinessTrial{planner: &planner{call: &call{Options: &Options{}}}}
	for _, tc := range []struct {
		name         message.Code
		inPlan, want message.Severity
		hasCommand   bool
	}{
		{hostapi.ProgramCheck, message.Warning, message.Critical, true},
		{decide.BootCheck, message.Warning, message.Critical, false},
		{hostapi.FlagsCheck, message.UnknownSeverity, message.UnknownSeverity, true},
		{VersionCheck, message.UnknownSeverity, message.Warning, false},
		{hostCheck, message.Critical, message.Critical, true},
		{hostCheck, message.OK, message.OK, false},
	} {
		got := trial.judgeAhead(message.Finding{Name: tc.name, Subject: "m1", Severity: tc.inPlan})
		if got.Severity != tc.want || (got.Offer != nil) != tc.hasCommand {
			t.Errorf("%s that is %s in a plan is %s, with the advice %q", tc.name, tc.inPlan, got.Severity, got.Advice)
		}
	}

	login := failedLogin(dbfile.ErrWrongCreds)
	ahead := trial.judgeAhead(login)
	if !strings.Contains(login.String(), passwordFlag) || strings.Contains(ahead.String()+ahead.Advice, passwordFlag) {
		t.Errorf("only a restore has %s:\n%s\n%s", passwordFlag, login, ahead)
	}
}
