package service

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// suspicionDuration is how long a suspicious backup is reported, unless a person acknowledges it. The next backup does
// not end the report.
const suspicionDuration = 24 * time.Hour

// timeToRecord is how long a person has for the last call of restore --data-dir, which records the restore. Writes that
// the restored cluster lacks are reported at once, by another problem.
const timeToRecord = 15 * time.Minute

// suspicionSource is the source of the problem of suspicious backups.
const suspicionSource = "doubts"

// suspicion is something suspicious about backups.
type suspicion struct {
	backup string      // the first backup that has it
	record catalog.Run // of the last backup that has it; the next leader, or this one after a restart, reads it
	text   string      // with the options of this call; "" if only the record is known
}

// recordSuspicions records what is suspicious about a backup, and returns the record.
func (s *service) recordSuspicions(ctx context.Context, log *slog.Logger, c clusterJobs, r jobResult) catalog.Run {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), smallTimeout)
	defer cancel()
	detail, err := json.Marshal(r.PortableAlerts)
	record := catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: catalog.DoubtRecords, Outcome: "ok",
		Cluster: c.Name, Host: s.options.Host, Version: s.options.Version, Started: r.Ended.UTC(),
		Ended: r.Ended.UTC(), Snapshot: r.Backup, Detail: detail}
	if err == nil {
		err = c.Repository.Record(ctx, record)
	}
	if err != nil {
		log.Warn("what is suspicious of the backup is not recorded in every store: another replica would not know it",
			"backup", r.Backup, "error", err)
	}
	return record
}

// recall reports the suspicious backups that any replica found within the last day, unless a person has acknowledged
// them or has restored the cluster since. It returns false if some records could not be read.
func (cr *clusterRunner) recall(ctx context.Context, c clusterJobs, term int) bool {
	leave, err := cr.service.small.Enter(ctx, "records")
	if err != nil {
		return false
	}
	defer leave()
	read, cancel := context.WithTimeout(ctx, smallTimeout)
	defer cancel()
	now := cr.service.options.Now()
	records, err := c.Repository.Doubts(read, now.Add(-suspicionDuration))
	if err != nil && ctx.Err() == nil {
		cr.service.options.Log.Warn("not every record of suspicious backups could be read", "cluster", c.Name, "error", err)
	}
	found := map[string]suspicion{}
	var settled []string
	repaired := findRepaired(read, c, records)
	for _, r := range records {
		if r.Acknowledged != nil || repaired[r.ID] {
			settled = append(settled, r.ID)
			continue
		}
		var texts []string
		if err := json.Unmarshal(r.Detail, &texts); err != nil {
			cr.service.options.Log.Warn("what was suspicious of an earlier backup cannot be read",
				"cluster", c.Name, "run", r.ID, "error", err)
		}
		for _, text := range texts {
			first := r.Snapshot
			if d, known := found[text]; known {
				first = d.backup
			}
			found[text] = suspicion{backup: first, record: r}
		}
	}
	cr.duringTerm(term, func() { cr.suspect(now, found, settled) })
	return err == nil
}

// findRepaired returns the ids of the records that are older than a finished restore. Their advice would undo it.
func findRepaired(ctx context.Context, c clusterJobs, records []catalog.Run) map[string]bool {
	if len(records) == 0 {
		return nil
	}
	restores, _ := c.Repository.Restores(ctx) // without its record, a restore ends no report
	repaired := map[string]bool{}
	for _, restore := range restores {
		isFinished := restore.Kind == catalog.RestoreRecords && restore.Seen != nil && restore.Outcome != "stopped"
		for _, r := range records {
			if isFinished && r.Started.Before(restore.Ended) {
				repaired[r.ID] = true
			}
		}
	}
	return repaired
}

// suspect reports what was found, and what was found before unless it is a day old or settled: the ids of records
// that a person has acknowledged.
func (cr *clusterRunner) suspect(now time.Time, found map[string]suspicion, settled []string) {
	cr.service.problems.withSource(cr.name, suspicionSource, func(s *sourceProblems) {
		maps.DeleteFunc(s.suspicions, func(_ string, d suspicion) bool { return slices.Contains(settled, d.record.ID) })
		for text, d := range found {
			if first, known := s.suspicions[text]; known {
				d.backup, d.text = first.backup, cmp.Or(d.text, first.text)
			}
			s.suspicions[text] = d
		}
		maps.DeleteFunc(s.suspicions, func(_ string, d suspicion) bool {
			return now.Sub(d.record.Started) > suspicionDuration
		})
		cr.service.problems.replace(cr.name, s, nil, suspicious(cr.name, findDue(s.suspicions, now))...)
	})
}

// findDue returns the suspicions without the one about a restore that the operator may still be finishing.
func findDue(suspicions map[string]suspicion, now time.Time) map[string]suspicion {
	due := maps.Clone(suspicions)
	if d, found := due[message.UnrecordedRestore]; found && now.Sub(d.record.Started) < timeToRecord {
		delete(due, message.UnrecordedRestore)
	}
	return due
}

// suspicious returns the problem that contains all suspicions about the backups of a cluster, if there are any.
func suspicious(cluster string, suspicions map[string]suspicion) []message.Finding {
	if len(suspicions) == 0 {
		return nil
	}
	var texts, backups []string
	for text, d := range suspicions {
		texts = append(texts, fmt.Sprintf("backup %s: %s", d.backup, cmp.Or(d.text, text)))
		backups = append(backups, d.backup)
	}
	slices.Sort(texts)
	slices.Sort(backups)
	choices := []message.Choice{message.Run("repair", cluster).Noting("compares the cluster with its backups")}
	for _, id := range slices.Compact(backups) {
		choices = append(choices, message.Run("runs acknowledge", cluster, id).OnlyIf("it was intended"))
	}
	p := message.Finding{Name: SuspiciousBackup, Severity: message.Critical, What: strings.Join(texts, "; "),
		Cause: check.ProblemWentBack}
	return []message.Finding{p.Offering(choices...)}
}

// suspicionRecords returns the records of what is reported as suspicious.
func (cr *clusterRunner) suspicionRecords() (records []catalog.Run) {
	cr.service.problems.withSource(cr.name, suspicionSource, func(s *sourceProblems) {
		for _, d := range s.suspicions {
			records = append(records, d.record)
		}
	})
	return records
}
