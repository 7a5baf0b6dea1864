package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/datadir"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// storeWait limits the wait for the stores before the proof, because Patroni is held meanwhile.
const storeWait = 10 * time.Second

// FinishDataDir is the last call of a restore without hosts. It proves the cluster that runs on the data dirs of a
// decision, releases its clients, and records the restore. Then it removes the decision, or only its database if
// another call must record the restore. The report is valid also beside an error, if it names a run.
func (c *Cluster) FinishDataDir(ctx context.Context, file *datadir.DecisionFile, r RestoreRequest,
	op DataDirOperator) (restore.Report, Recording, error) {
	o, err := c.hostlessOptions(ctx, r, op)
	if err != nil {
		return restore.Report{}, Recording{}, err
	}
	endpoints, err := file.Locate(ctx, o)
	if err != nil {
		return restore.Report{}, Recording{}, err
	}

	limited, cancel := context.WithTimeout(ctx, storeWait)
	defer cancel()
	recording := c.findRecording(limited, file.Plan)
	recording.apply(c, &o, endpoints)

	report, err := datadir.Finish(ctx, o, file.Decision)
	report.Unrecorded = cmp.Or(recording.Obstacle, report.Unrecorded)

	var removeErr error
	switch {
	case !report.OK || file.IsReceipt():
	case report.Unrecorded != "": // another call needs the decision
		removeErr = file.RemoveDatabase(ctx)
	default:
		removeErr = file.Remove()
	}
	if removeErr != nil {
		err = errors.Join(err, fmt.Errorf("%w: delete %s, which has all keys in plain text: %w", restore.ErrPartly,
			file.Path(), removeErr))
	}
	return report, recording, err
}

// A Recording is what a call may write to the stores after a restore without hosts.
type Recording struct {
	// Repository is nil if the call may write nothing. Obstacle is the reason then.
	Repository *repository.Repository
	Obstacle   string
	// MayBackUp reports that a backup of this call would be like the earlier ones.
	MayBackUp bool
	// IsConfigured reports that the earlier backups come from a configuration.
	IsConfigured bool
}

// findRecording decides what the stores get of the restore with this plan. A copy leaves no record, and neither does a
// snapshot file without any backup.
func (c *Cluster) findRecording(ctx context.Context, plan restore.Plan) Recording {
	if plan.Elsewhere != "" {
		return Recording{}
	}
	repo, err := c.Repository(ctx)
	if err != nil {
		return Recording{Obstacle: err.Error()}
	}

	h := history.Load(ctx, repo)
	backups, err := h.Snaps, h.SnapsErr
	isOfSource := func(b catalog.Snapshot) bool { return plan.Source.Line == "" || b.Line == plan.Source.Line }
	switch {
	case slices.ContainsFunc(backups, isOfSource):
	case err != nil:
		return Recording{Obstacle: err.Error()}
	case plan.Source.Line == "":
		return Recording{}
	default:
		return Recording{Obstacle: "this call names no store with the backups of " + plan.Cluster}
	}

	newest := slices.MaxFunc(backups, func(a, b catalog.Snapshot) int { return a.Time.Compare(b.Time) })
	m, err := repo.Manifest(ctx, newest)
	if err != nil && c.IsByFlags() {
		return Recording{Obstacle: fmt.Sprintf("whether the backups are signed is unknown: %v", err)}
	}
	if c.Settings.CannotSign() || (m.Signature != "" && c.Settings.SigningKey == "") {
		return Recording{Obstacle: "the backups are signed, and this call has no signing key", IsConfigured: true}
	}

	_, err = repo.ForWriting(ctx)
	lacksRecipients := errors.Is(err, repository.ErrPlainText)
	lacksConfiguration := len(m.Config) > 0 && c.IsByFlags()
	return Recording{Repository: repo, MayBackUp: !lacksRecipients && !lacksConfiguration,
		IsConfigured: len(m.Config) > 0}
}

// apply makes the options write what the recording allows. endpoints are those of the restored members.
func (r Recording) apply(c *Cluster, o *datadir.Options, endpoints []string) {
	o.Repository, o.Backup = nil, nil
	if r.Repository != nil {
		o.Repository = r.Repository
	}
	if !r.MayBackUp {
		return
	}

	own, cl := *c, *c.Settings
	own.Settings, cl.Endpoints = &cl, nil
	for _, e := range endpoints {
		cl.Endpoints = append(cl.Endpoints, config.URL(e))
	}
	o.Backup = func(ctx context.Context, run string) (string, error) {
		result, err := own.Take(ctx, r.Repository, BackupRequest{run: run}, c.Reporter())
		return result.ID, err
	}
}
