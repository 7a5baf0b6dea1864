// This file finds in the records of runs what a person has to acknowledge: what a restore or rollback did not
// prove, and what is suspicious about a backup.

package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// OpenVerdicts returns what restores and rollbacks left unproven and no one has acknowledged. backups are all backups
// of the cluster.
func OpenVerdicts(restores []catalog.Run, backups []catalog.Snapshot) (open []Verdict) {
	for _, r := range restores {
		if what := DescribeUnproven(r, restores, backups); what != "" && r.Acknowledged == nil {
			open = append(open, Verdict{Run: r.ID, Kind: r.Kind, Ended: r.Ended, What: what,
				SuspectsLoss: hasVerdict(r, suspectsLoss), MayHaveLoss: hasVerdict(r, mayHaveLoss)})
		}
	}
	return open
}

// hasVerdict reports whether a restore or rollback has a matching verdict on an agent.
func hasVerdict(r catalog.Run, matches func(agents.Verdict) bool) bool {
	var report restore.Report
	err := json.Unmarshal(r.Detail, &report)
	return err == nil && slices.ContainsFunc(report.Agents, matches)
}

func suspectsLoss(v agents.Verdict) bool { return v.Verdict == agents.DataLossSuspected }

// mayHaveLoss reports whether an agent is back, and a loss of its data is suspected or not excluded.
func mayHaveLoss(v agents.Verdict) bool {
	lacksBaseline := func(c agents.Check) bool { return c.Name == agents.CheckBaseline && !c.OK }
	return suspectsLoss(v) || (v.OK && slices.ContainsFunc(v.Checks, lacksBaseline))
}

// DescribeUnproven returns what a restore or rollback that has ended did not prove: agents that are not back, data that
// they lost or may have lost, members and backups that are missing. Members that one of the other runs replaced later
// are not missing, and a first backup is not missing if there is a later one. It returns "" for a run that proved
// everything, and for other kinds of runs.
func DescribeUnproven(r catalog.Run, others []catalog.Run, backups []catalog.Snapshot) string {
	// An unfinished run has a hold.
	if r.Kind != catalog.RestoreRecords && r.Kind != catalog.RollbackRecords || r.Outcome == "stopped" {
		return ""
	}
	var report restore.Report
	if err := json.Unmarshal(r.Detail, &report); err != nil {
		return "its report cannot be read, so it is unknown whether the clients are back"
	}
	var open []string
	for _, v := range report.Agents {
		if !v.OK || mayHaveLoss(v) {
			open = append(open, DescribeVerdict(v))
		}
	}

	// What a single store lacks is a problem of that store, for as long as it lasts.
	hasFirstBackup := report.Backup != "" && slices.ContainsFunc(backups, func(s catalog.Snapshot) bool {
		return s.ID == report.Backup && !s.Failed()
	})
	for _, o := range readOmissions(report) {
		isOfStores := o.kind == noFirstBackup || o.kind == notInEveryStore
		switch {
		case isOfStores && hasFirstBackup:
		case o.kind == membersLeftOut && areReplaced(report.Without, r, others):
		case (isOfStores || o.kind == leftDown) && hasBackupSince(r.Ended, backups):
		default:
			open = append(open, o.what)
		}
	}
	return strings.Join(open, "; ")
}

// hasBackupSince reports whether a good backup was taken at a time or later.
func hasBackupSince(t time.Time, backups []catalog.Snapshot) bool {
	t = t.Truncate(time.Second) // as the times of backups
	return slices.ContainsFunc(backups, func(s catalog.Snapshot) bool {
		return !s.Failed() && !s.Imported && !s.Time.Before(t)
	})
}

// areReplaced reports whether all the members were replaced or restored, and serve, after r had ended.
func areReplaced(members []string, r catalog.Run, runs []catalog.Run) bool {
	replaced := map[string]bool{}
	for _, later := range runs {
		var report restore.Report
		if later.Started.Before(r.Ended) || json.Unmarshal(later.Detail, &report) != nil {
			continue
		}
		for _, m := range report.Members {
			replaced[m.Name] = replaced[m.Name] || m.Healthy
		}
	}
	return !slices.ContainsFunc(members, func(name string) bool { return !replaced[name] })
}

// Suspicion returns what is suspicious about a backup according to the record that serve left of that; "" for
// other runs.
func Suspicion(r catalog.Run) string {
	var texts []string
	if r.Kind != catalog.DoubtRecords || json.Unmarshal(r.Detail, &texts) != nil {
		return ""
	}
	return strings.Join(texts, "; ")
}

// plainNames explains the names of checks and verdicts, which stored records and JSON keep.
var plainNames = strings.NewReplacer(agents.CheckBaseline, "no rows are lost", "registered anew", "reconnected",
	"agents", "nodes", agents.Converged, "its nodes follow one leader", agents.Reconnected, "connected to etcd")

// DescribeVerdict returns the verdict on an agent with the checks that failed. The name of a check states what
// should be true, so it is left out beside a good verdict.
func DescribeVerdict(v agents.Verdict) string {
	what := v.Name + ": " + plainNames.Replace(v.Verdict)
	for _, check := range v.Checks {
		switch {
		case check.OK:
		case v.OK && check.Detail != "":
			what += "; " + check.Detail
		default:
			what += "; " + message.DescribeUnproven(plainNames.Replace(check.Name), check.Detail)
		}
	}
	return what
}

// Unacknowledged returns what a restore or rollback did not prove and no one has acknowledged.
func Unacknowledged(ctx context.Context, repo *repository.Repository, run string) string {
	restores, err := repo.Restores(ctx)
	i := slices.IndexFunc(restores, func(r catalog.Run) bool { return r.ID == run })
	switch {
	case i < 0 && err != nil:
		return fmt.Sprintf("how it ended is unknown: %v", err)
	case i < 0 || restores[i].Acknowledged != nil:
		return ""
	}
	return DescribeUnproven(restores[i], restores, nil)
}

// ErrNoRecord means that no restore, rollback or suspicious backup has an id.
var ErrNoRecord = errors.New("no such record")

// FindRecord returns the restore or rollback with an id, or the record of the suspicious backup with this id. open is
// what a person has to acknowledge. covered are all records that the acknowledgement covers: for a suspicious backup,
// also the records with the same text about other backups.
func FindRecord(ctx context.Context, repo *repository.Repository, id string) (
	run catalog.Run, open string, covered []catalog.Run, err error,
) {
	restores, errRestores := repo.Restores(ctx)
	if i := slices.IndexFunc(restores, func(r catalog.Run) bool { return r.ID == id }); i >= 0 {
		return restores[i], DescribeUnproven(restores[i], restores, nil), restores[i : i+1], nil
	}
	suspicions, errSuspicions := repo.Doubts(ctx, time.Time{})
	if i := slices.IndexFunc(suspicions, func(r catalog.Run) bool { return r.ID == id || r.Snapshot == id }); i >= 0 {
		run, open = suspicions[i], Suspicion(suspicions[i])
		for _, r := range suspicions {
			if r.Acknowledged == nil && Suspicion(r) == open {
				covered = append(covered, r)
			}
		}
		return run, open, covered, nil
	}
	if err := errors.Join(errRestores, errSuspicions); err != nil {
		return run, "", nil, err
	}
	return run, "", nil, ErrNoRecord
}
