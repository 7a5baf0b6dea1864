package cluster

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// A DrillRequest describes a drill.
type DrillRequest struct {
	At      string    // the state to restore; default the newest
	LostAt  time.Time // of the loss in the scenario; zero means now
	Compare bool      // also with the running cluster
	Plan    bool      // only report what would be done

	ScheduledRun string // the ID of the service's run; "" if a user has asked

	Checks   DrillChecks
	Progress restore.Progress
}

// DrillChecks are the answers about the real cluster that a report includes. Package check has them.
type DrillChecks interface {
	// Readiness returns whether a restore on the real hosts would work today.
	Readiness(context.Context) *diagnosis.Readiness
	// StoredUntil is [drills.Options.StoredUntil].
	StoredUntil(context.Context) catalog.Moment
}

// Drill rehearses a restore in a sandbox, and stores the report. The report has no end if the drill was refused or
// interrupted. Otherwise it is whole, also with an error.
func (c *Cluster) Drill(ctx context.Context, r DrillRequest) (drills.Report, error) {
	isAsked := r.ScheduledRun == "" // a scheduled drill stores the report of every failure
	if err := c.checkDrillable(); err != nil && isAsked {
		return drills.Report{}, err
	}
	repo, err := c.Repository(ctx)
	if err != nil {
		return drills.Report{}, err
	}

	stored := sync.OnceValue(func() *history.History { return history.Load(ctx, repo) })
	if isAsked && c.IsByFlags() {
		if err := c.checkStoredByFlags(ctx, r.At, stored()); err != nil {
			return drills.Report{}, err
		}
		c.detectCapture(ctx, stored())
	}

	o, err := c.drillOptions(ctx, r, stored)
	if err != nil {
		return drills.Report{}, err
	}
	if r.Plan {
		return drills.Plan(ctx, o)
	}
	if err := c.Spool().Ready(0); err != nil {
		return drills.Report{}, err
	}
	if isAsked {
		c.warnOfOtherClusters(ctx, stored)
	}
	o.Progress = r.Progress
	return drills.Run(ctx, o)
}

// RequireReadiness returns an error if a drill has found that a restore on the real hosts would fail. A user's drill
// is then only partly done. The service has an alert for that instead.
func RequireReadiness(r drills.Report) error {
	if !r.Readiness.HasFailed() {
		return nil
	}
	return fmt.Errorf("%w: a restore on the real hosts would fail: %s", drills.ErrObjective, r.Readiness.Failures())
}

// checkDrillable returns an error if no drill of the cluster can succeed.
func (c *Cluster) checkDrillable() error {
	if len(c.Settings.Recipients) > 0 && c.Settings.IdentityFile == "" {
		return message.Usage("cluster %s: a drill cannot read the encrypted backups, because there is no identity_file: "+
			"add it, or run the drill on a machine that has the key", c.Settings.Name)
	}
	return nil
}

// checkStoredByFlags returns an error if flags name no backups, or lack their key. A mistake on the command line must
// not store the report of a failed drill.
func (c *Cluster) checkStoredByFlags(ctx context.Context, at string, h *history.History) error {
	if len(h.Snaps) == 0 {
		missing := fmt.Errorf("%w: there is no backup of %s", catalog.ErrNothingToRestore, c.Settings.Name)
		return c.AddOtherClusters(ctx, cmp.Or(h.SnapsErr, missing))
	}

	chosen, _, err := h.Find(cmp.Or(at, "latest"), time.Now())
	if err != nil || !chosen.Encrypted {
		return nil // the drill finds states that are no backup
	}
	ids, err := c.Identities()
	if err != nil {
		return err
	}
	m, err := h.Backups.Manifest(ctx, chosen)
	if isWrongKey := err == nil && !archive.IdentitiesFit(ids, m.Recipients); len(ids) == 0 || isWrongKey {
		return fmt.Errorf("%w: the key of backup %s was not given", archive.ErrCannotDecrypt, chosen.ID)
	}
	return nil
}

// etcdTimeout limits how long a drill waits for the running cluster, because the drill does not need it.
const etcdTimeout = 5 * time.Second

// warnOfOtherClusters warns before a drill if the newest backup may be of another cluster than the running one.
func (c *Cluster) warnOfOtherClusters(ctx context.Context, stored func() *history.History) {
	if c.HasDefaultEndpoint { // no one has said that the cluster runs on this machine
		return
	}

	h := stored()

	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	for _, f := range c.Configured().CompareRunning(ctx, h) {
		c.Note("warning: %s", f.What)
	}
}
