package service

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// styledText is a text with its colour.
type styledText struct{ Text, Class string }

// pageEvent is a run, a restore or a drill on the page of a cluster.
type pageEvent struct {
	Time     time.Time
	What     string
	Result   styledText
	ID, Link string
	Detail   string
}

// shownFailures limits the failed runs on the page, and those that a replica remembers.
const shownFailures = 10

// isFailure reports whether a run has failed, also in only one store. A drill that missed an objective has not.
func isFailure(r catalog.Run) bool {
	return r.Outcome == string(failed) || r.Outcome == string(partly) && r.Kind != catalog.DrillRecords
}

// rememberFailure keeps a failed run for the page, because listings have no errors, and a store that is down gets no
// record.
func (cr *clusterRunner) rememberFailure(run jobRun, r jobResult) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	record := catalog.Run{Kind: cmp.Or(cr.cluster.Jobs[run.Kind].Record, string(run.Kind)), Outcome: string(r.Outcome),
		Started: run.Started.Truncate(time.Second), Ended: r.Ended, Error: fmt.Sprint(r.Err)}
	if isFailure(record) {
		cr.failures = append(cr.failures[max(0, len(cr.failures)+1-shownFailures):], record)
	}
}

// failureEvents returns the failed runs of the last days, the newest first. recorded are those in the stores.
func (cr *clusterRunner) failureEvents(recorded []catalog.Run, now time.Time) (events []pageEvent) {
	cr.mu.Lock()
	runs := slices.Clone(cr.failures)
	cr.mu.Unlock()
	own := len(runs)
	for _, r := range recorded {
		// Not by the ID, because a verification leaves a record of its own for each backup.
		if !slices.ContainsFunc(runs[:own], func(o catalog.Run) bool {
			return o.Kind == r.Kind && !r.Started.Before(o.Started) && !r.Started.After(o.Ended)
		}) {
			runs = append(runs, r)
		}
	}
	for _, r := range runs {
		e := pageEvent{Time: r.Started, What: r.Kind, Result: styledText{"failed", "bad"}, ID: r.ID, Detail: r.Error}
		if r.Outcome == string(partly) {
			e.Result = styledText{"failed in some stores", "fair"}
		}
		if now.Sub(r.Started) <= week {
			events = append(events, e)
		}
	}
	slices.SortStableFunc(events, func(a, b pageEvent) int { return b.Time.Compare(a.Time) })
	return events
}

// restoreResults describes the outcomes in the records of restores.
var restoreResults = map[string]styledText{
	"ok":       {"succeeded", "good"},
	"stopped":  {"did not finish", "bad"},
	"agents":   {"finished, but not all clients were back", "fair"},
	"reverted": {"put the old data dirs back", "fair"},
}

func restoreResult(r catalog.Run) styledText {
	return cmp.Or(restoreResults[r.Outcome], styledText{r.Outcome, "fair"})
}

// describeRestore names the command of a record, its backup and its user.
func describeRestore(r catalog.Run) string {
	text := r.Kind
	if r.Kind == catalog.ReplaceRecords {
		text = "replace-member"
	}
	if r.Snapshot != "" {
		text += " from backup " + r.Snapshot
	}
	if by := strings.Trim(r.User+"@"+r.Host, "@"); by != "" {
		text += " by " + by
	}
	return text
}

// restoreEvents returns restores, rollbacks and replacements of members, the newest first.
func restoreEvents(c clusterJobs, runs []catalog.Run) (events []pageEvent) {
	for _, r := range slices.Backward(runs) {
		e := pageEvent{Time: r.Started, What: describeRestore(r), ID: r.ID, Detail: r.Error, Result: restoreResult(r)}
		if r.Outcome == string(ok) && c.Unproven != nil && c.Unproven(r) {
			e.Result, e.Detail = styledText{"finished with warnings", "fair"}, "see requorum runs "+c.Name
		}
		events = append(events, e)
	}
	return events
}

// pageTimeout limits each wait of a page for the stores. A store that hangs must not hide the state of the cluster.
const pageTimeout = 3 * time.Second

// drillEvents returns the drills with stored reports, the newest first. The error is about stores that were not listed.
func (cr *clusterRunner) drillEvents(ctx context.Context, repo *repository.Repository) (events []pageEvent, err error) {
	list, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	drills, err := repo.Drills(list)
	read, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	for _, d := range slices.Backward(drills) {
		events = append(events, cr.drillEvent(read, repo, d))
	}
	return events, err
}

// drillEvent returns a drill with the result in its report. It reads each report once, because reports never change.
func (cr *clusterRunner) drillEvent(ctx context.Context, repo *repository.Repository, d repository.StoredDrill,
) pageEvent {
	if known, ok := cr.drills.Load(d.ID); ok {
		return known.(pageEvent)
	}
	e := pageEvent{Time: d.Time, Result: styledText{"result unknown", "fair"}, ID: d.ID,
		Link: "/clusters/" + cr.name + "/drills/" + d.ID}
	var report struct { // of drills.Report
		Outcome Outcome `json:"outcome"`
		RPO     float64 `json:"rpo_seconds"`
		RTO     float64 `json:"rto_seconds"`
		Failure struct {
			Step  string `json:"step"`
			Found string `json:"found"`
		} `json:"failure"`
		Sealed []byte `json:"sealed"`
	}
	text, err := repo.DrillFile(ctx, d.Drill, catalog.DrillJSON, d.Stores[0])
	if err == nil {
		err = json.Unmarshal(text, &report)
		repo.Fields().Open(report.Sealed, &report)
	}
	measured := fmt.Sprintf("RTO %s, RPO %s", brief(timeout.Seconds(report.RTO)), brief(timeout.Seconds(report.RPO)))
	switch {
	case err != nil:
		e.Detail = "cannot read the report: " + err.Error()
		return e
	case report.Outcome == ok:
		e.Result, e.Detail = styledText{"passed", "good"}, measured
	case report.Outcome == partly && report.Failure.Step == "finish":
		e.Result, e.Detail = styledText{"restored, but only partly done", "fair"}, report.Failure.Found
	case report.Outcome == partly:
		e.Result, e.Detail = styledText{"restored, but missed an objective", "fair"}, measured
	case report.Outcome == failed:
		e.Result, e.Detail = styledText{"FAILED", "bad"}, report.Failure.Found
	}
	cr.drills.Store(d.ID, e)
	return e
}
