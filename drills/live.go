package drills

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// LiveOptions configure a drill on the real members. The caller must make sure that the cluster is intended for drills.
type LiveOptions struct {
	Common
	// Restorer restores the running cluster.
	Restorer *restore.Restorer
	// Confirm is as in [restore.Review]. It can be nil.
	Confirm func(context.Context, restore.Plan) (bool, error)
	// Probes are run again and again during the restore. The report has what they saw.
	Probes []agents.Probe
	// Backup takes the backup to restore. It returns the manifest and the stores of the backup.
	Backup func(ctx context.Context, progress restore.Progress) (catalog.Manifest, []string, error)
}

// RunLive takes a backup, restores it and the later writes on the real members, and waits for the real agents. The
// report and the error are as with [Run].
//
// The old data dirs are kept, as by any restore. A restore that did not finish can be continued or rolled back. If the
// drill is declined or interrupted, there is no report, and the error describes the state of the hosts.
func RunLive(ctx context.Context, o LiveOptions) (Report, error) {
	o.complete()
	l := &live{LiveOptions: o, report: newReport(&o.Common, Live)}
	l.stepLog.now, l.stepLog.progress = o.Now, o.Progress
	err := l.takeBackup(ctx)
	if err == nil {
		err = l.restoreMembers(ctx)
	}
	if context.Cause(ctx) != nil {
		return l.report, errors.Join(context.Cause(ctx), err)
	}
	if errors.Is(err, restore.ErrDeclined) {
		return l.report, restore.ErrDeclined
	}
	if err == nil {
		err = l.judge()
	}
	l.report.Steps = l.steps
	return l.finish(ctx, &l.report, l.snapshot(), err)
}

// finishStep is the failed step of a live drill whose restore is partly done.
const finishStep = "finish"

// live is a running drill on the real members.
type live struct {
	LiveOptions
	stepLog
	report Report
}

func (l *live) takeBackup(ctx context.Context) error {
	return l.runStep("backup", func() ([]string, error) {
		m, stores, err := l.Backup(ctx, l.Progress)
		if err != nil {
			return nil, err
		}
		l.report.Source = newSource(m)
		l.report.Source.Stores = stores
		l.report.Backup = &m.HashKV
		return []string{l.report.Source.describe()}, nil
	})
}

// snapshot returns the backup of the drill as an entry of a list.
func (l *live) snapshot() catalog.Snapshot {
	s := l.report.Source
	return catalog.Snapshot{ID: s.ID, Line: s.Line, Time: s.Time, Stores: s.Stores}.At(s.Revision)
}

func (l *live) restoreMembers(ctx context.Context) error {
	r := l.Restorer
	q := restore.Request{At: l.report.Source.ID, ReplaceHealthy: r.Cluster, Confirm: l.Confirm}
	for _, m := range r.Members {
		l.report.Members = append(l.report.Members, Member{Name: m.Name, ClientURL: m.ClientURL, Hash: "unknown"})
	}
	started := l.Now()
	endProbes := startProbes(ctx, l.Probes)
	report, err := r.RunLive(ctx, q)
	l.report.Outage = newOutage(report.Times, endProbes())
	failure := err
	if errors.Is(err, restore.ErrPartly) { // the cluster is restored
		failure = nil
	}
	if context.Cause(ctx) != nil {
		return err
	}
	stepErr := l.addRestore(started, report, failure)
	var stopped *restore.Stopped
	if errors.As(failure, &stopped) && len(stopped.Next) > 0 {
		_, expected := describe(string(stopped.Step))
		stepErr = &stepError{string(stopped.Step), &mismatch{
			err: stopped.Err, expected: expected, found: stopped.Err.Error(), try: strings.Join(stopped.Next, "; or "),
		}}
	}
	if report.Run != "" {
		l.report.Restore, l.report.Agents = &report, report.Agents
		l.report.HealthySeconds = report.HealthySeconds
		for i := range l.report.Members {
			l.report.Members[i].setProof(report)
		}
		l.report.Notes = append(l.report.Notes, report.Notes...)
	}
	if report.HealthySeconds > 0 {
		l.report.Notes = append(l.report.Notes, fmt.Sprintf(
			"the old data dirs are kept; back to them: %s rollback %s %s", r.Command, l.Cluster, report.Run))
	}
	if failure != nil {
		return stepErr
	}
	l.report.RTOSeconds = report.RTOSeconds
	l.report.RPOSeconds, l.report.RPOBasis = report.RPOSeconds, report.RPOBasis
	return nil
}

// judge returns an error if a proven restore has left work to a person, or else if it has missed an objective.
func (l *live) judge() error {
	missed := l.runStep("objective", func() ([]string, error) { return checkObjectives(&l.report, l.Asked) })
	left := l.report.Restore.Partly
	if len(left) == 0 {
		return missed
	}
	l.report.Notes = slices.DeleteFunc(l.report.Notes, func(note string) bool { return slices.Contains(left, note) })
	return l.runStep(finishStep, func() ([]string, error) {
		return nil, &mismatch{err: restore.ErrPartly, expected: "nothing left to do", found: strings.Join(left, "; "),
			try: "etcd is restored, so do not repeat the drill; correct only what was found"}
	})
}
