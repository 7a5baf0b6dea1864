package runs

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// An AcknowledgeRequest names the warning to end.
type AcknowledgeRequest struct {
	// ID names a run or a suspicious backup, or is deletion@REVISION, members@REVISION or writes@BACKUP.
	ID   string
	Plan bool // stores nothing
}

// Acknowledged is the result of [Acknowledge], and the JSON contract of runs acknowledge.
type Acknowledged struct {
	Cluster      string                   `json:"cluster"`
	Run          string                   `json:"run"`
	Unproven     string                   `json:"unproven"`     // or suspicious; "" if there was nothing to acknowledge
	Acknowledged *catalog.Acknowledgement `json:"acknowledged"` // null if no one has

	Subject   string `json:"-"` // the run or the backup, such as "restore r123"; empty for the other kinds of ID
	IsEarlier bool   `json:"-"` // the acknowledgement was stored before this call
}

// Acknowledge records who has accepted what a warning is about. The error beside a result is [backup.ErrPartial].
func Acknowledge(ctx context.Context, c *cluster.Cluster, r AcknowledgeRequest) (*Acknowledged, error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil, err
	}
	for _, intent := range []decide.Intent{decide.DeletionIntent, decide.MembersIntent} {
		if strings.HasPrefix(r.ID, string(intent)+"@") {
			return acknowledgeIntent(ctx, c, repo, intent, r.ID, r.Plan)
		}
	}
	if strings.HasPrefix(r.ID, history.MissedIDPrefix) {
		return acknowledgeMissed(ctx, c, repo, r.ID, r.Plan)
	}
	return acknowledgeRun(ctx, c, repo, r.ID, r.Plan)
}

// written returns the result and the error of the call, after its record was written with err.
func (a *Acknowledged) written(err error) (*Acknowledged, error) {
	switch {
	case errors.Is(err, repository.ErrNoStore):
		return nil, err
	case err != nil:
		return a, fmt.Errorf("%w: %w", backup.ErrPartial, err)
	}
	return a, nil
}

// acknowledgeRun acknowledges what a restore or a rollback did not prove, or a suspicious backup.
func acknowledgeRun(ctx context.Context, c *cluster.Cluster, repo *repository.Repository, id string,
	isPlan bool) (*Acknowledged, error) {
	run, open, covered, err := check.FindRecord(ctx, repo, id)
	if errors.Is(err, check.ErrNoRecord) {
		return nil, message.Usage("cluster %s has no record of a restore or rollback %s, nor of a suspicious backup: "+
			"%s shows those of a year", repo.Cluster(), id,
			message.Mention(ctx, "runs", repo.Cluster(), "--since", "365d ago"))
	}
	if err != nil {
		return nil, err
	}

	result := &Acknowledged{Cluster: c.Settings.Name, Run: run.ID, Unproven: open, Acknowledged: run.Acknowledged,
		Subject: run.Kind + " " + run.ID, IsEarlier: run.Acknowledged != nil}
	if run.Kind == catalog.DoubtRecords {
		result.Subject = "backup " + run.Snapshot
	}
	if result.IsEarlier || open == "" || isPlan {
		return result, nil
	}

	result.Acknowledged = new(newAcknowledgement(c, run.ID))
	for _, r := range covered {
		err = errors.Join(err, repo.Acknowledge(ctx, r, *result.Acknowledged))
	}
	return result.written(err)
}

// acknowledgeIntent acknowledges the changes up to the revision in an id.
func acknowledgeIntent(ctx context.Context, c *cluster.Cluster, repo *repository.Repository, intent decide.Intent,
	id string, isPlan bool) (*Acknowledged, error) {
	revision, err := strconv.ParseInt(strings.TrimPrefix(id, string(intent)+"@"), 10, 64)
	if err != nil || revision < 1 {
		return nil, message.Usage("%s: expected %s@REVISION", id, intent)
	}
	f, err := c.FinderIn(ctx, repo)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	backups := catalog.NewTimeline(f.Lines, f.Snaps)
	if len(backups) == 0 {
		return nil, message.Usage("cluster %s has no backup, so there is nothing to acknowledge", c.Settings.Name)
	}
	last := backups[len(backups)-1]
	if revision > f.Captured(ctx, last.Revision).Reach(last).Revision {
		// A typing error would hide the next deletion. If etcd is stopped, a disk can have the revision.
		if live, err := f.Live(ctx); err == nil && live.Last < revision {
			return nil, message.Usage("%s: the running cluster is only at revision %d", id, live.Last)
		}
	}

	by := newAcknowledgement(c, catalog.NewID(catalog.KindRun))
	record, err := intent.Record(repo.Changes().Trust, last.Line, revision, by)
	if err != nil {
		return nil, explainUnsigned(id, err)
	}

	result := &Acknowledged{Cluster: c.Settings.Name, Run: id, Unproven: intent.Describe(revision)}
	if !isPlan {
		result.Acknowledged = &by
		err = repo.Record(ctx, record)
	}
	return result.written(err)
}

func explainUnsigned(id string, err error) error {
	return fmt.Errorf("%s is not acknowledged: %w; repeat the command where backups are signed", id, err)
}

// findMissed returns the settlement that gives up what an id names, and its description.
func findMissed(ctx context.Context, c *cluster.Cluster, repo *repository.Repository, id string) (
	s history.Settlement, what string, err error) {
	open, err := check.TargetOf(c).ListMissed(ctx, repo)
	for _, w := range open {
		if w.ID() == id {
			what = "the loss of the writes up to backup " + w.Ref()
			return history.Settlement{Line: w.Backup.Line, Revision: w.Revision}, what, nil
		}
	}

	lines := history.Load(ctx, repo).Lines // ListMissed has reported what cannot be read
	for _, e := range history.FindEmptyStores(ctx, repo, lines) {
		if e.ID() == id {
			return e.Settlement(), "that the stores have no further backups from before restore " + e.By.Run, nil
		}
	}

	if err != nil {
		return s, "", err
	}
	return s, "", message.Usage("%s is unknown, or already settled: %s shows what is open", id,
		message.Mention(ctx, "check", c.Settings.Name))
}

// acknowledgeMissed gives up the stored writes with an id, which a restore did not see.
func acknowledgeMissed(ctx context.Context, c *cluster.Cluster, repo *repository.Repository, id string,
	isPlan bool) (*Acknowledged, error) {
	settlement, what, err := findMissed(ctx, c, repo, id)
	if err != nil {
		return nil, err
	}

	by := newAcknowledgement(c, "")
	record, err := history.NewSettlementRecord(repo.Changes().Trust, settlement, by)
	if err != nil {
		return nil, explainUnsigned(id, err)
	}

	result := &Acknowledged{Cluster: c.Settings.Name, Run: id, Unproven: what}
	if !isPlan {
		by.Run, result.Acknowledged = record.ID, &by
		err = repo.Record(ctx, record)
	}
	return result.written(err)
}

func newAcknowledgement(c *cluster.Cluster, run string) catalog.Acknowledgement {
	return catalog.Acknowledgement{Run: run, Cluster: c.Settings.Name, User: cluster.DescribeUser(),
		Host: cluster.Hostname(), Time: time.Now().UTC().Truncate(time.Second)}
}
