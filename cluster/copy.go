package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// A CopyRequest configures [Cluster.Copy].
type CopyRequest struct {
	To     string // the name of one of the cluster's stores
	DryRun bool
}

// A CopyResult is what [Cluster.Copy] has copied. The counts of a dry run are what it would copy.
type CopyResult struct {
	backup.StoreLack          // before the copy
	Copied           []string // the IDs of those of Missing that the store has now

	Changes int // objects with captured changes
	Records int // of runs, drills and verifications

	HasQueuedChanges bool // they wait in [Cluster.Queue], and are not copied
}

// Copy copies the backups, captured changes and records that one store lacks. It continues after errors, so a result
// can come with one. The result is nil if nothing was tried. If unencrypted backups were withheld, and nothing else has
// failed, the error is an [agents.Refusal].
func (c *Cluster) Copy(ctx context.Context, r CopyRequest) (*CopyResult, error) {
	if err := c.refuseOtherStore(r.To); err != nil {
		return nil, err
	}
	ctx = c.waitWhileBusy(ctx)
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil, err
	}
	h := history.Load(ctx, repo)
	h.Warn(c.Log())
	lack, err := backup.FindStoreLack(ctx, repo, h, r.To)
	if err != nil {
		return nil, err
	}

	result := &CopyResult{StoreLack: lack, Copied: []string{}}
	var backupsErr, changesErr, recordsErr error
	if !r.DryRun {
		result.Copied, err = backup.CopyBackups(ctx, repo, lack.Missing, r.To, c.Reporter())
		if len(result.Copied) > 0 {
			h = h.Reload(ctx)
		}
		backupsErr = errors.Join(err, backup.CopyKeepMarks(ctx, repo, h, r.To), lack.Unknown)
	}
	result.Changes, changesErr = backup.CopyChanges(ctx, repo, h, r.To, c.Settings.ChangesFor(), r.DryRun)
	result.HasQueuedChanges = repo.Changes().Queue.HasChanges(ctx)
	result.Records, recordsErr = backup.CopyEvidence(ctx, repo, r.To, r.DryRun)
	return result, cmp.Or(backupsErr, changesErr, recordsErr, refuseWithheld(lack, r.To))
}

// refuseWithheld returns a refusal if a store lacks unencrypted backups that it may not get.
func refuseWithheld(lack backup.StoreLack, store string) error {
	if lack.Plain == 0 {
		return nil
	}
	what := fmt.Errorf("%s lacks %s: %w", store, catalog.Count(lack.Plain, "unencrypted backup"), lack.Withheld)
	return RefusePlainText(what).Offering(
		message.Repeat(message.Switch("--unencrypted")).OnlyIf("whoever reads the store may read all keys"))
}

// refuseOtherStore returns an error if the cluster does not use the store that --to names.
func (c *Cluster) refuseOtherStore(to string) error {
	if slices.Contains(c.Settings.Stores, to) {
		return nil
	}
	what := fmt.Sprintf("--to %s: there is no such store", to)
	switch {
	case to == "":
		what = "--to is missing: the store to copy to"
	case c.Config.Stores[to] != nil:
		what = fmt.Sprintf("--to %s: the cluster does not use this store: add it to clusters.%s.stores", to,
			c.Settings.Name)
	}
	return message.Usage("%s; cluster %s has %s", what, c.Settings.Name, strings.Join(c.Settings.Stores, ", "))
}
