package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file writes to the stores for a run: its holds, its line, its first backup and its record.

// claimFailure reports whether the caller is to report err, because neither the plan nor an earlier step has reported
// that these stores fail.
func (x *execution) claimFailure(err error) bool {
	if x.plan.HasNoted(err) || repository.Repeats(err, x.reported...) {
		return false
	}
	x.reported = append(x.reported, err)
	return true
}

// omitBecause returns an omission with its cause, unless that was reported.
func (x *execution) omitBecause(kind, what string, err error) omission {
	if x.claimFailure(err) {
		return omit(kind, "%s: %v", what, err)
	}
	return omit(kind, "%s", what)
}

// omitRecord notes that a line, a record or the end of a hold was not written. A store gets one omission for all.
func (x *execution) omitRecord(what string, err error) {
	failed := repository.StoreErrors(err)
	if len(failed) == 0 {
		x.partly = append(x.partly, omit("store", "%s: %v", what, err))
	}
	for _, e := range failed {
		o := omit("store", "store %s lacks records of this run", e.Store)
		if x.claimFailure(e) {
			o = omit("store", "%s: %v", o.what, e.Err)
		} else if slices.ContainsFunc(x.partly, func(earlier omission) bool { return earlier.store == e.Store }) {
			continue
		}
		o.store = e.Store
		x.partly = append(x.partly, o)
	}
}

// firstBackup opens the new line and takes its first backup. Meanwhile, it reports that the cluster can be used.
func (x *execution) firstBackup(ctx context.Context) (string, error) {
	switch {
	case !x.areAgentsBack():
	case x.narrator() != nil:
		defer x.announce("waiting for a new backup; the checks have ended")()
	case len(x.verdicts) == 0:
		x.Progress.Say("etcd is back; its first backup follows")
	default:
		x.Progress.Say("etcd and all agents are back; the first backup follows")
	}
	if err := x.openLine(ctx); err != nil {
		x.omitRecord("the new line could not be opened", err)
	}
	id, err := x.Backup(ctx, x.plan.Run)
	if cause := context.Cause(ctx); cause != nil {
		return "", cause
	}
	if err != nil && id != "" {
		x.backup = id
		x.partly = append(x.partly, x.omitBecause("no_first_backup", "the first backup is not in every store", err))
		return id, nil
	}
	if err != nil {
		// The new cluster's own command, also if its backups came from another cluster.
		failed := x.omitBecause("no_first_backup", NoFirstBackup, err)
		failed.what += fmt.Sprintf("; take one with %s backup %s", x.Command, x.Cluster)
		x.partly = append(x.partly, failed)
		return "failed", nil
	}
	x.backup = id
	return id, nil
}

// announceProof opens the line of a cluster with capture. Then serve takes the backup that new changes follow, even if
// this run never reaches its own.
func (x *execution) announceProof(ctx context.Context) {
	if x.Backup == nil || !x.Repository.Changes().IsCaptured() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second) // the agents must not wait for a store
	defer cancel()
	_ = x.openLine(ctx) // firstBackup tries again, and reports a failure
}

func (x *execution) openLine(ctx context.Context) error {
	h := history.Load(ctx, x.Repository)
	lines, err := h.Lines, h.LinesErr
	if err != nil && len(lines) == 0 { // otherwise, one store has answered
		return err
	}
	for _, l := range lines {
		if l.Run == x.plan.Run {
			return nil
		}
	}
	x.settleSource(ctx, lines)

	parent := x.plan.Source.Line
	return x.Repository.OpenLine(ctx, catalog.Line{Format: catalog.Format, Line: catalog.NewID(catalog.KindLine),
		Cluster:   x.Cluster,
		ClusterID: x.plan.Prepared.ClusterID, Time: catalog.OpenTime(lines, x.Now()),
		FirstRevision: x.plan.Prepared.Revision,
		RaftTerm:      x.raftTerm, Parent: parent, ParentKnown: parent != "", Reason: x.lineReason(),
		Run: x.plan.Run, Source: catalog.LineRestore, Sight: x.plan.sightOfLine()})
}

// settleSource records that the writes of the source are back, if an earlier restore may have missed them. Without
// this record, a comparison finds them.
func (x *execution) settleSource(ctx context.Context, lines []catalog.Line) {
	source := x.plan.Source
	i := slices.IndexFunc(lines, func(l catalog.Line) bool { return l.Line == source.Line })
	mayBeMissed := i >= 0 && slices.ContainsFunc(lines[i+1:], func(l catalog.Line) bool { return l.Sight != nil })
	if !mayBeMissed || source.Kind != history.KindStore || x.Sandbox {
		return
	}

	by := catalog.Acknowledgement{Cluster: x.Cluster, User: x.Owner.User, Host: x.Owner.Host, Time: x.Now()}
	back := history.Settlement{Line: source.Line, Revision: source.Revision, ClusterID: x.plan.Prepared.ClusterID,
		At: x.plan.Prepared.Revision}
	record, err := history.NewSettlementRecord(x.Repository.Changes().Trust, back, by)
	if err == nil {
		_ = x.Repository.Record(ctx, record)
	}
}

// lineReason returns why the new line is opened, for a person.
func (x *execution) lineReason() string {
	reason := fmt.Sprintf("%s of %s", x.plan.Kind, x.plan.Source.ID)
	if x.plan.Elsewhere != "" {
		reason += " of cluster " + x.plan.Elsewhere
	}
	return reason
}

// writeRecord writes the record of a run that has ended.
func (x *execution) writeRecord(ctx context.Context) {
	report := x.report(nil)
	if err := x.Repository.Record(ctx, x.runRecord(report, "")); err != nil {
		x.omitRecord("the record of this run could not be written", err)
	}
}

// end writes the record, releases the holds, and unlocks every member.
func (x *execution) end(ctx context.Context) error {
	x.writeRecord(ctx)
	if err := x.releaseHolds(ctx, x.plan.Run); err != nil {
		x.omitRecord("a hold could not be released", err)
	}
	x.releaseEarlierHolds(ctx)
	if err := x.spool.remove(x.plan.Run); err != nil {
		x.partly = append(x.partly, omit("other", "%v", err))
	}
	for i := range x.plan.Steps {
		if x.plan.Steps[i].Kind == StepEnd {
			x.plan.Steps[i].Done = x.Now().UTC()
		}
	}

	saved, err := hostapi.SavePlan(x.plan)
	if err != nil {
		return err
	}

	return each(ctx, x.targets(), func(ctx context.Context, _ int, m hostapi.Placed) error {
		req := x.request(hostapi.ActUnlock, m)
		req.Plan = saved
		return m.On.Apply(ctx, req)
	})
}

// runRecord returns the record of this run for the stores.
func (x *execution) runRecord(report Report, failure string) catalog.Run {
	outcome := "ok"
	switch {
	case failure != "":
		outcome = "stopped"
	case !x.areAgentsBack():
		outcome = "agents"
	case x.reverted():
		outcome = "reverted"
	}
	detail, err := json.Marshal(report)
	if err != nil {
		detail = []byte(strconv.Quote(err.Error()))
	}
	run := catalog.Run{ID: x.plan.Run, Kind: string(report.Kind), Outcome: outcome, Cluster: x.Cluster,
		Host:    x.Owner.Host,
		User:    x.Owner.User,
		Version: x.Version, Started: x.begun.UTC(), Ended: x.Now().UTC(), Snapshot: x.plan.Source.ID, Error: failure,
		Detail: detail}
	if run.RedactedDetail, err = json.Marshal(report.Redacted()); err != nil {
		run.RedactedDetail = []byte(strconv.Quote(err.Error()))
	}
	if x.plan.Source.Kind != "store" {
		run.Snapshot = ""
	}
	if p := x.plan.Prepared; p != nil && x.opened() {
		run.Seen = &catalog.Seen{ClusterID: p.ClusterID, Revision: p.Revision, RaftTerm: x.raftTerm,
			Time: x.Now().UTC()}
		for _, m := range x.members {
			run.Seen.Revision = max(run.Seen.Revision, m.Revision)
		}
	}
	return run
}

// createHolds keeps the stores from expiring backups of either cluster. If a store is unreachable, the restore
// continues.
func (x *execution) createHolds(ctx context.Context) {
	hold := catalog.Hold{Run: x.plan.Run, Cluster: x.Cluster, Started: x.plan.Started,
		Owner:   fmt.Sprintf("%s on %s, pid %d", x.Owner.User, x.Owner.Host, x.Owner.PID),
		Command: x.resumeCommand(*x.plan)}
	if x.plan.Replace != nil {
		hold.Member = x.plan.Replace.Member
	}
	for _, repo := range x.archive.repositories() {
		if x.plan.reverts() { // the run's hold names the command that would have continued it
			_ = repo.ReleaseHold(ctx, hold.Run) // if it stays, that command names the rollback
		}
		switch err := repo.CreateHold(ctx, hold); {
		case err == nil, ctx.Err() != nil:
		case x.claimFailure(err):
			x.addNote("scheduled backups and expiry are not paused during this run: %v", err)
		case errors.Is(err, repository.ErrNoStore): // else the hold in another store pauses them
			x.addNote("scheduled backups and expiry are not paused during this run, because no store has taken its hold")
		}
	}
}

// releaseEarlierHolds removes the holds of earlier runs, once this one has rebuilt their cluster or their member. Such
// a run has lost its journals, or ended while a store was unreachable.
func (x *execution) releaseEarlierHolds(ctx context.Context) {
	if !x.plan.proven() || x.Sandbox {
		return
	}
	for _, h := range x.archive.listHolds(ctx) {
		isRebuilt := x.plan.Replace == nil || h.Member == x.plan.Replace.Member
		if !isRebuilt || !h.Started.Before(x.plan.Started) {
			continue
		}
		if err := x.releaseHolds(ctx, h.Run); err != nil {
			x.addNote("the hold of run %s could not be released, so nothing is expired until it is: %v", h.Run, err)
		}
	}
}

// releaseHolds removes what createHolds created.
func (x *execution) releaseHolds(ctx context.Context, run string) error {
	var failed error
	for _, repo := range x.archive.repositories() {
		failed = errors.Join(failed, repo.ReleaseHold(ctx, run))
	}
	return failed
}

// NoFirstBackup begins the entry of [Report].Partly about a first backup that failed.
const NoFirstBackup = "the first backup of the new cluster failed"
