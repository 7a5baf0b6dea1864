package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// OpenPlace opens the stores of c.
func (c *Cluster) OpenPlace(ctx context.Context) (names.Place, error) {
	o, err := c.repositoryOptions(ctx)
	return names.Place{Stores: o.Stores, Path: c.Settings.Path}, err
}

// RequireName returns a [NamelessError] for a writer by flags that has no name, unless it can take its usual one.
func (c *Cluster) RequireName(ctx context.Context) error {
	if !c.isNameless {
		return nil
	}
	place, err := c.OpenPlace(ctx)
	if err != nil {
		return err
	}
	if stored := place.ListChoices(ctx); len(stored) > 0 {
		return &NamelessError{Stored: stored}
	}
	return nil
}

// A NamelessError means that a writer must choose among the names in its stores, or a new one. It wraps a refusal that
// offers no command lines. [RefuseNameless] spells them.
type NamelessError struct{ Stored []names.StoredName }

func (e *NamelessError) Error() string { return e.Unwrap().Error() }

func (e *NamelessError) Unwrap() error {
	return RefuseNameless(e.Stored, func(name string, _ ...message.Flag) message.Choice {
		return message.After("name the cluster " + name)
	})
}

// RefuseNameless returns the refusal of a writer that must choose among these names, or a new one. as returns the
// present call with a name.
func RefuseNameless(stored []names.StoredName, as func(name string, more ...message.Flag) message.Choice) error {
	var choices []message.Choice
	for _, n := range stored {
		name, flags := ArgumentsFor(n.Path)
		choices = append(choices, as(name, flags...).OnlyIf("this etcd is "+n.Path).
			Noting("continues that cluster: "+n.Describe(time.Now())))
	}
	choices = append(choices, as("NEW_NAME").OnlyIf("this etcd is new in the store"))
	return agents.Refusal{
		What: "no cluster is named, and the store has backups of " + catalog.Count(len(stored), "cluster") + " already",
		Risk: "under a second name, a restore of this etcd can miss its newest writes",
	}.Offering(choices...)
}

// ErrAdopted means that a configuration has adopted the backups of a job by flags. The job continues, because it may be
// the only one that runs, but it deletes nothing.
var ErrAdopted = errors.New("a configuration now keeps these backups, so this job deletes none; stop it once the " +
	"service of that configuration runs")

// RefuseUnlessAdopted is refuseConfigured, but returns [ErrAdopted] if flags have taken the oldest backup.
func (c *Cluster) RefuseUnlessAdopted(ctx context.Context, repo *repository.Repository,
	owner *backup.RetentionOwner) error {
	refusal := c.refuseConfigured(ctx, repo, owner)
	if !errors.As(refusal, new(agents.Refusal)) {
		return refusal
	}

	h := history.Load(ctx, repo)
	backups, err := h.Snaps, h.SnapsErr
	i := slices.IndexFunc(backups, func(b catalog.Snapshot) bool { return !b.Imported })
	if i < 0 && err == nil {
		return refusal
	}
	var oldest catalog.Manifest
	if err == nil {
		oldest, err = repo.Manifest(ctx, backups[i])
	}

	switch {
	case err != nil:
		return fmt.Errorf("whether a configuration has adopted the backups of %s is unknown: %w", c.Settings.Name, err)
	case oldest.IsFromConfiguration():
		return refusal
	}
	return ErrAdopted
}
