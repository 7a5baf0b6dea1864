package cluster

import (
	"cmp"
	"context"
	"fmt"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/datadir"
	"github.com/requorum/requorum/storage/repository"
)

// An ExportRequest configures [Cluster.Export].
type ExportRequest struct {
	File string // must not exist

	// At most one of these names the state. The default is the newest stored one.
	ID     string // of a backup, or "latest"
	At     string // a revision or a moment
	Before string // a key, before its last change

	// Prepared removes outdated leased keys, and raises the revision. Answers has the choices about these keys.
	Prepared bool
	Answers  RestoreRequest
}

// An ExportResult is what [Cluster.Export] has written.
type ExportResult struct {
	Point    history.Point
	Prepared *datadir.ExportResult // nil unless the request asked for it
}

// Source returns the ID of the exported backup, or else a description of the source.
func (r ExportResult) Source() string { return cmp.Or(r.Point.Backup.ID, r.Point.Source.String()) }

// Export writes a state to a snapshot file for etcdutl, decrypted and checked.
func (c *Cluster) Export(ctx context.Context, r ExportRequest) (result ExportResult, _ error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return result, err
	}
	finder, point, err := c.FindPointIn(ctx, repo, history.Request{At: cmp.Or(r.ID, r.At), Before: r.Before,
		Whole: r.ID != "" && r.ID != "latest", Installs: true, Prepares: r.Prepared})
	if err != nil {
		return result, err
	}
	defer finder.Close()
	defer c.Reporter().Close()

	result.Point = point
	if r.Prepared {
		result.Prepared, err = c.exportPrepared(ctx, repo, finder, point, r)
	} else {
		err = history.Export(ctx, point, r.File, c.Reporter())
	}
	if err != nil {
		return result, fmt.Errorf("export %s: %w", result.Source(), err)
	}
	return result, nil
}

func (c *Cluster) exportPrepared(ctx context.Context, repo *repository.Repository, finder *history.Finder,
	point history.Point, r ExportRequest) (_ *datadir.ExportResult, err error) {
	o := datadir.ExportOptions{Pods: c.PodFinder(), Repository: repo,
		IsEarlier: r.Before != "" || cmp.Or(r.ID, r.At, "latest") != "latest",
		Request: decide.Request{Action: decide.Export, Cluster: c.Settings.Name, Program: c.Command(),
			Call: c.Session.CommandLine.Complete}}
	if o.Agents, err = c.AllAgents(); err != nil {
		return nil, err
	}
	if o.AgentOptions, err = c.restoredAgents(&r.Answers); err != nil {
		return nil, err
	}
	done, err := datadir.Export(ctx, finder, point, r.File, o)
	for _, warning := range done.Warnings {
		c.Note("warning: %s", warning)
	}
	return &done, err
}
