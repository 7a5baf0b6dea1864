package states

import (
	"context"
	"errors"
	"fmt"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A DescribeRequest configures [Describe].
type DescribeRequest struct {
	Backup string // its ID, "latest", a revision or a moment
	Values bool   // also return the beginnings of the values of leased keys
}

// A Description is what is stored about one backup.
type Description struct {
	Backup   catalog.Snapshot
	Manifest catalog.Manifest     // with the warnings of the facts, if these can be read
	Drill    *backup.DrillVerdict // nil if no drill has come to a verdict
	Facts    catalog.Facts        // about agents and leased keys
	FactsErr error                // why the facts cannot be read, or nil
}

// Describe returns the details of a backup, without downloading its database.
func Describe(ctx context.Context, c *cluster.Cluster, r DescribeRequest) (d Description, _ error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return d, err
	}
	finder, point, err := findBackup(ctx, c, repo, r.Backup)
	if err != nil {
		return d, err
	}
	defer finder.Close()
	d.Backup = point.Backup
	m, err := repo.Manifest(ctx, d.Backup)
	if err != nil {
		return d, err
	}

	d.Facts, d.FactsErr = repo.Facts(ctx, d.Backup, m)
	if !r.Values {
		removeValues(d.Facts)
	}
	if d.FactsErr == nil {
		m.Warnings, m.SealedWarnings, d.Facts.Warnings = append(d.Facts.Warnings, m.Warnings...), 0, nil
	}
	d.Manifest, d.Drill = m, backup.DrillVerdictOf(d.Backup)
	if d.Drill != nil && !d.Drill.OK {
		if d.Drill.Why, err = repo.DrillFailure(ctx, d.Backup.Drilled.Drill); err != nil {
			c.Note("warning: why its drill failed is not known: %v", err)
		}
	}
	return d, nil
}

// findBackup is [Cluster.FindPointIn] for a whole backup. If there is none, the error offers the list.
func findBackup(ctx context.Context, c *cluster.Cluster, repo *repository.Repository, ref string) (*history.Finder,
	history.Point, error) {
	finder, point, err := c.FindPointIn(ctx, repo, history.Request{At: ref, Whole: true})
	if c.File == nil && errors.Is(err, catalog.ErrNothingToRestore) && !errors.As(err, new(*message.Error)) {
		err = &message.Error{Err: err, Offer: message.Of(message.Run("list").Noting("shows the backups"))}
	}
	return finder, point, err
}

// removeValues removes the values of leased keys, because they can be tokens or other secrets.
func removeValues(facts catalog.Facts) {
	for _, group := range facts.Leased {
		for i := range group.Owners {
			group.Owners[i].Value = ""
		}
	}
}

// DescribeFile checks the snapshot file that replaces the backups, and returns what it contains.
func DescribeFile(ctx context.Context, c *cluster.Cluster) (dbfile.Report, error) {
	finder, point, err := c.FindPoint(ctx, history.Request{Whole: true})
	if err != nil {
		return dbfile.Report{}, err
	}
	defer finder.Close()
	return point.Report(), nil
}

// A Measurement is what fills a database.
type Measurement struct {
	Manifest catalog.Manifest // zero for a snapshot file
	Database dbfile.Report
	Sizes    dbfile.SizeReport
}

// Measure downloads a backup, and measures its prefixes and keys. For a snapshot file, ref is empty.
func Measure(ctx context.Context, c *cluster.Cluster, ref string) (m Measurement, _ error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return m, err
	}
	finder, point, err := findBackup(ctx, c, repo, ref)
	if err != nil {
		return m, err
	}
	defer finder.Close()
	if c.File == nil {
		if m.Manifest, err = repo.Manifest(ctx, point.Backup); err != nil {
			return m, err
		}
	}

	file, err := finder.Open(ctx, point.Source)
	if err != nil {
		return m, err
	}
	m.Database = point.Report()
	if m.Sizes, err = dbfile.MeasureFile(ctx, file, m.Database.CompactRevision); err != nil {
		return m, fmt.Errorf("measure %s: %w", point.Source, err)
	}
	return m, nil
}
