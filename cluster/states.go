package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// LatestBackup returns the newest backup in the stores that respond. false means that none is known.
func (c *Cluster) LatestBackup(ctx context.Context) (catalog.Snapshot, bool) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return catalog.Snapshot{}, false
	}
	return history.Load(ctx, repo).Latest()
}

// Finder lists the backups, for a command that reads states. The caller closes the result.
func (c *Cluster) Finder(ctx context.Context) (*history.Finder, error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil, err
	}
	return c.FinderIn(ctx, repo)
}

// FinderIn is like Finder, for a repository that is open already.
func (c *Cluster) FinderIn(ctx context.Context, repo *repository.Repository) (*history.Finder, error) {
	f := history.LoadFinder(ctx, repo, time.Now())
	if f.Unlisted() != nil && len(f.Snaps) == 0 {
		return nil, f.Unlisted()
	}
	if f.Unlisted() != nil {
		c.Note("warning: not all backups are known: %v", f.Unlisted())
	} else {
		for _, doubt := range f.Holdings().Doubts() {
			c.Note("warning: %s", doubt)
		}
	}
	f.Create, f.Progress, f.Say = c.Spool().Create, BarsOnly{Reporter: c.Reporter()}, c.Note
	f.Live = func(ctx context.Context) (*history.Source, error) {
		if len(c.Settings.Endpoints) == 0 {
			return nil, errors.New("without a configuration, only the store is read")
		}
		return history.RunningSource(ctx, c.Dial)
	}
	return f, nil
}

// BarsOnly shows stages on a terminal, and prints no line when they are done.
type BarsOnly struct{ *progress.Reporter }

// Done removes the bar.
func (b BarsOnly) Done(string, string) { b.Close() }

// Resolve returns the point that a person asked for.
func (c *Cluster) Resolve(ctx context.Context, f *history.Finder, r history.Request) (history.Point, error) {
	if c.File != nil {
		r.From = c.File
		noted := c.File.Extracted.Note
		if _, err := f.Open(ctx, c.File); err != nil { // only then is its revision known
			return history.Point{}, fmt.Errorf("read %s: %w", c.File, err)
		}
		if note := c.File.Extracted.Note; note != noted {
			c.Note("%s: %s", c.File, note)
		}
		point, err := f.Resolve(ctx, r)
		if errors.Is(err, catalog.ErrNothingToRestore) {
			err = NotInBackups(err)
		}
		return point, err
	}

	point, err := f.Resolve(ctx, r)
	needsOnlyKeys := !r.Whole || r.Writes
	if err = c.AddOtherClusters(ctx, err); errors.Is(err, catalog.ErrNothingToRestore) && needsOnlyKeys {
		err = NotInBackups(err)
	}
	return point, err
}

// FindPoint resolves the only point of a command, and prints which it is. The caller closes the finder.
func (c *Cluster) FindPoint(ctx context.Context, r history.Request) (*history.Finder, history.Point, error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil, history.Point{}, err
	}
	return c.FindPointIn(ctx, repo, r)
}

// FindPointIn is like FindPoint, for a repository that is open already.
func (c *Cluster) FindPointIn(ctx context.Context, repo *repository.Repository, r history.Request) (*history.Finder,
	history.Point, error) {
	f, err := c.FinderIn(ctx, repo)
	if err != nil {
		return nil, history.Point{}, err
	}
	point, err := c.Resolve(ctx, f, r)
	if err != nil {
		f.Close()
		return nil, point, err
	}

	switch {
	case r.Undoes && point.Partial(): // its revisions are not those of the cluster
		c.Note("%s", history.JoinNotes("going back to the keys that were saved as "+point.ID, point.Note))
	case r.Writes && !r.Whole:
		c.Note("comparing with %s", point)
	case !r.Whole:
		c.Note("%s", point)
	case point.Note != "":
		c.Note("%s", point.Note)
	}
	return f, point, nil
}

// NotInBackups marks the error of a command that reads backups and restores nothing.
func NotInBackups(err error) error { return NotInBackupsError{err} }

// A NotInBackupsError is the result of [NotInBackups].
type NotInBackupsError struct{ error }

func (e NotInBackupsError) Unwrap() error { return e.error }
