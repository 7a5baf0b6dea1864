package wiring

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file is about the names in a store.

// OpenPlace opens the stores of t.
func OpenPlace(ctx context.Context, t *Target) (setup.Place, error) {
	o, err := t.RepositoryOptions(ctx)
	return setup.Place{Stores: o.Stores, Path: t.Cluster.Path}, err
}

// RequireWriterName refuses a writer by flags that has no name, unless it can take its usual one. name is the argument
// of the command.
func RequireWriterName(ctx context.Context, t *Target, name string) error {
	if !t.IsByFlags() || name != "" || t.Flags.Changed("path") {
		return nil
	}
	place, err := OpenPlace(ctx, t)
	if err != nil {
		return err
	}
	if names := place.ListChoices(ctx); len(names) > 0 {
		return RefuseNameless(t.Env, names)
	}
	return nil
}

// RefuseNameless returns the refusal that offers the present call with each name, and with a new one.
func RefuseNameless(env *Env, names []setup.StoredName) error {
	var choices []message.Choice
	for _, n := range names {
		name, flags := ArgumentsFor(n.Path)
		choices = append(choices, cli.RepeatNamed(env.App, name, flags...).OnlyIf("this etcd is "+n.Path).
			Noting("continues that cluster: "+n.Describe(cli.Now())))
	}
	choices = append(choices, cli.RepeatNamed(env.App, "NEW_NAME").OnlyIf("this etcd is new in the store"))
	return agents.Refusal{
		What: "no cluster is named, and the store has backups of " + catalog.Count(len(names), "cluster") + " already",
		Risk: "under a second name, a restore of this etcd can miss its newest writes",
	}.Offering(choices...)
}

// ErrAdopted means that a configuration has adopted the backups of a job by flags. The job continues, because it may be
// the only one that runs, but it deletes nothing.
var ErrAdopted = errors.New("a configuration now keeps these backups, so this job deletes none; stop it once the " +
	"service of that configuration runs")

// RefuseUnlessAdopted is [RefuseConfigured], but returns [ErrAdopted] if flags have taken the oldest backup.
func RefuseUnlessAdopted(ctx context.Context, t *Target, repo *repository.Repository,
	owner *backup.RetentionOwner) error {
	refusal := RefuseConfigured(ctx, t, repo, owner)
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
		return fmt.Errorf("whether a configuration has adopted the backups of %s is unknown: %w", t.Cluster.Name, err)
	case oldest.IsFromConfiguration():
		return refusal
	}
	return ErrAdopted
}
