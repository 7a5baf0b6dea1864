package restorekeys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/storage/catalog"
)

// UndoesLastChange reports whether the step writes the value that its key had just before the present one.
func (s Step) UndoesLastChange() bool {
	if s.Skip != "" || s.Before == nil || s.After == nil {
		return false
	}
	return s.Before.CreateRevision == s.After.CreateRevision && s.Before.Version.Version+1 == s.After.Version.Version
}

// PlanPrevious returns the request that undoes the last change of a key that exists, and its only step. It returns no
// steps if that change has left the value as it was, or if a rule skips the key. An unknown value is an error.
func (r Request) PlanPrevious(ctx context.Context, f *state.Finder, client *cluster.Client, key string) (
	Request, []Step, error) {
	present, err := client.GetKey(ctx, key)
	if err != nil || present == nil || present.Version == 1 {
		return r, nil, err
	}

	before := present.ModRevision - 1
	point, err := f.Resolve(ctx, state.Request{At: strconv.FormatInt(before, 10), Writes: true})
	if errors.Is(err, catalog.ErrNothingToRestore) { // the change is older than all backups
		return r, nil, nil
	}
	if err != nil {
		return r, nil, err
	}

	// An earlier state is as good, if the version of its key shows that no write lies between.
	isEarlier := !point.Exact()
	point.Until = point.Revision
	r.Point, r.Ranges, r.Overwrite = point, []dbfile.KeyRange{dbfile.OneKey(key)}, true

	steps, _, err := Plan(ctx, f, client, r)
	switch {
	case err != nil:
		return r, nil, err
	case slices.ContainsFunc(steps, Step.UndoesLastChange):
		return r, steps, nil
	case isEarlier:
		return r, nil, errors.New(state.JoinNotes(fmt.Sprintf("no backup has revision %d", before), point.Note))
	}
	return r, nil, nil
}
