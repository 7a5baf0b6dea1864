package restorekeys

import (
	"context"
	"slices"
	"strconv"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/state"
)

// UndoesLastChange reports whether the step writes the value that its key had just before the present one.
func (s Step) UndoesLastChange() bool {
	if s.Skip != "" || s.Before == nil || s.After == nil {
		return false
	}
	return s.Before.CreateRevision == s.After.CreateRevision && s.Before.Version.Version+1 == s.After.Version.Version
}

// PlanPrevious returns the request that undoes the last change of a key that exists, and its only step. It returns no
// steps unless the state before that change is known exactly, and the rules allow the write.
func (r Request) PlanPrevious(ctx context.Context, f *state.Finder, client *cluster.Client, key string) (Request, []Step,
	error) {
	present, err := client.GetKey(ctx, key)
	if err != nil || present == nil || present.Version == 1 {
		return r, nil, err
	}

	point, err := f.Resolve(ctx, state.Request{At: strconv.FormatInt(present.ModRevision-1, 10), Writes: true})
	if err != nil || !point.Exact() {
		return r, nil, err
	}

	r.Point, r.Ranges, r.Overwrite = point, []dbfile.KeyRange{dbfile.OneKey(key)}, true
	steps, _, err := Plan(ctx, f, client, r)
	if err != nil || !slices.ContainsFunc(steps, Step.UndoesLastChange) {
		return r, nil, err
	}
	return r, steps, nil
}
