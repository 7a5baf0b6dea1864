package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/message"
)

// An ImportResult is the backup that [Cluster.Import] has stored.
type ImportResult struct {
	backup.Result
	IsProtected bool // in at least one store
}

// Import stores a database file as a backup. It protects the backup, because its age does not show whether it is still
// needed. If the result has an ID, the backup exists, also with an error.
func (c *Cluster) Import(ctx context.Context, path string) (result ImportResult, _ error) {
	o, err := c.ImportOptions(ctx)
	if err != nil {
		return result, err
	}
	if err := c.RequireName(ctx); err != nil {
		return result, err
	}
	if o.Repository, err = c.ForWriting(ctx, o.Repository); err != nil {
		return result, err
	}

	result.Result, err = backup.Import(ctx, path, o)
	c.Reporter().Close()
	if result.ID == "" {
		return result, err
	}

	protectErr := backup.Protect(ctx, o.Repository, result.Snapshot(), describeAction("imported, and so protected,"))
	result.IsProtected = protectErr == nil || errors.Is(protectErr, backup.ErrPartial)
	if !result.IsProtected {
		protectErr = fmt.Errorf("%w: the retention may delete the import, because it is not protected; try: %s: %w",
			backup.ErrPartial, message.Mention(ctx, "keep", c.Settings.Name, result.ID), protectErr)
	}
	return result, errors.Join(err, protectErr)
}

// PlanImport checks a file as [Cluster.Import] does, and stores nothing.
func (c *Cluster) PlanImport(ctx context.Context, path string) (dbfile.Report, error) {
	o, err := c.ImportOptions(ctx)
	if err != nil {
		return dbfile.Report{}, err
	}
	defer c.Reporter().Close()
	return backup.Examine(ctx, path, o)
}

// ImportOptions returns the options for storing a database file as a backup.
func (c *Cluster) ImportOptions(ctx context.Context) (o backup.TakeOptions, err error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return o, err
	}
	writer, _ := repo.ForWriting(ctx) // the caller asks again, and reports the error
	sanitized, err := c.manifestConfig(cmp.Or(writer, repo))
	if err != nil {
		return o, err
	}
	facts, err := c.agentFacts()
	if err != nil {
		return o, err
	}
	return backup.TakeOptions{Cluster: c.Settings.Name, Repository: repo, Spool: c.Spool(), Agents: facts,
		Config:  sanitized,
		Command: c.Command(),
		Version: c.Session.Version, Host: Hostname(), User: DescribeUser(), Progress: c.Reporter(), Log: c.Log()}, nil
}

// SafetyCopyPlaces opens the stores, and returns where data is saved that a workflow is about to overwrite.
func (c *Cluster) SafetyCopyPlaces(ctx context.Context) (places backup.SafetyCopyPlaces, err error) {
	places.Take = backup.TakeOptions{Cluster: c.Settings.Name, Spool: c.Spool(), Command: c.Command(),
		Version: c.Session.Version, Host: Hostname(), User: DescribeUser()}
	places.Stores, err = c.repositoryOptions(ctx)
	return places, err
}
