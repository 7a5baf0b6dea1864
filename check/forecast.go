// This file keeps the promise of OK: whatever would make repair refuse after a loss of the data dirs is a problem now.

package check

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
)

// reportedBy has the rules that a forecast applies, each with the problems that report the cause of its refusal.
var reportedBy = map[message.Code][]message.Code{
	decide.RuleTwoWriters:     nil,
	decide.RuleUnsigned:       {ProblemNotReady, ProblemTampered},
	decide.RuleTwoLines:       {ProblemRebuilt, ProblemMissingWrites},
	decide.RuleUnseenBackup:   {ProblemRebuilt},
	decide.RuleShrunkBackup:   {ProblemDeletion},
	decide.RuleShrunkChanges:  {ProblemDeletion},
	decide.RuleSplitOffBackup: nil,
	decide.RuleBrokenChanges:  {ProblemCapture, ProblemNotReady},
	decide.RuleGivenUpLine:    {ProblemRebuilt},
	decide.RuleUndoneRestore:  {ProblemRebuilt},
	decide.RuleForeignData:    {ProblemRebuilt},
	decide.RuleUnfenced:       {ProblemRebuilt, ProblemNotReady},
	decide.RuleUnreadVoter:    {ProblemRebuilt, ProblemNotReady},
}

// forecast returns why a restore would refuse now. That replaces what the last attempt has stored of the same rules, so
// that an acknowledgement counts at once.
func (r *Result) forecast(ctx context.Context, f restore.Forecast, last *diagnosis.Readiness) []message.Finding {
	refusals, err := f.Refusals(ctx)
	if errors.Is(err, storage.ErrDenied) {
		r.addUnseen("whether a restore would stop and ask", ", because these credentials may not read the data")
	}
	if err != nil { // the checks of the backups report it
		return nil
	}
	last.Outdate(func(check message.Code) bool { _, isApplied := reportedBy[check]; return isApplied })
	return refusals
}

// addRefusals adds the refusals of a forecast whose causes are no problems yet.
func (r *Result) addRefusals(refusals []message.Finding, now time.Time) {
	reported := map[message.Code]bool{ProblemDeletion: r.Facts.Deletion != nil || r.Facts.Missing > 0}
	for _, p := range r.Problems {
		reported[p.Name] = true
	}

	for _, f := range refusals {
		if slices.ContainsFunc(reportedBy[f.Name], func(problem message.Code) bool { return reported[problem] }) {
			continue
		}
		r.add(warning(ProblemNotReady, message.SafeLine(f.What), f.Offer.Choices...).About(string(f.Name)))
		if r.Readiness != nil {
			r.Readiness.Part(diagnosis.SubjectData).Time = now.UTC()
			r.Readiness.Add(diagnosis.SubjectData, f)
		}
	}
}
