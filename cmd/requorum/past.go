package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/store/progress"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// finder lists the backups, for a command that reads states. The caller closes the result.
func (t *target) finder(ctx context.Context) (*state.Finder, error) {
	repo, err := t.repository(ctx)
	if err != nil {
		return nil, err
	}
	return t.finderIn(ctx, repo)
}

func (t *target) finderIn(ctx context.Context, repo *repository.Repository) (*state.Finder, error) {
	f := state.Load(ctx, repo, now())
	if f.Unlisted != nil && len(f.Snaps) == 0 {
		return nil, f.Unlisted
	}
	if f.Unlisted != nil {
		t.printNote("warning: not all backups are known: %v", f.Unlisted)
	} else {
		for _, doubt := range f.Doubts(repo.Stores()) {
			t.printNote("warning: %s", doubt)
		}
	}
	catalog.Mark(f.Snaps, f.Lines)
	f.Create, f.Progress, f.Say = t.spool().Create, barsOnly{Reporter: t.reporter}, t.printNote
	f.Live = func(ctx context.Context) (*state.Source, error) {
		if len(t.cluster.Endpoints) == 0 {
			return nil, errors.New("the running cluster is read only with endpoints from a configuration")
		}
		return state.Running(ctx, t.dial)
	}
	return f, nil
}

// barsOnly shows stages on a terminal, and prints no line when they are done.
type barsOnly struct{ *progress.Reporter }

func (b barsOnly) Done(string, string) { b.Close() }

// resolve returns the point that a person asked for.
func (t *target) resolve(ctx context.Context, f *state.Finder, r state.Request) (state.Point, error) {
	point, err := f.Resolve(ctx, r)
	if err = t.addOtherClusters(ctx, err); errors.Is(err, catalog.ErrNothingToRestore) && !r.Whole {
		err = notInBackups(err)
	}
	return point, err
}

// findPoint resolves the only point of a command, and prints which it is. The caller closes the finder.
func (t *target) findPoint(ctx context.Context, r state.Request) (*state.Finder, state.Point, error) {
	repo, err := t.repository(ctx)
	if err != nil {
		return nil, state.Point{}, err
	}
	return t.findPointIn(ctx, repo, r)
}

func (t *target) findPointIn(ctx context.Context, repo *repository.Repository, r state.Request) (*state.Finder,
	state.Point, error) {
	f, err := t.finderIn(ctx, repo)
	if err != nil {
		return nil, state.Point{}, err
	}
	point, err := t.resolve(ctx, f, r)
	if err != nil {
		f.Close()
		return nil, point, err
	}
	if !r.Whole {
		t.printNote("%s", point)
	} else if point.Note != "" {
		t.printNote("%s", point.Note)
	}
	return f, point, nil
}

// pointJSON returns the fields of a point in JSON. backup is empty if the state is from the running cluster.
func pointJSON(p state.Point) map[string]any {
	fields := map[string]any{"revision": p.Revision, "backup": p.Backup.ID, "exact": p.Exact()}
	if p.Partial() {
		fields["partial"] = true
	}
	return fields
}

func addAt(cmd *cobra.Command, at *string) {
	cmd.Flags().StringVar(at, "at", "",
		"`REVISION`, moment such as \"2h ago\", or ID of a backup (default the newest backup)")
}
