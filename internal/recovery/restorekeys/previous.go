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

// FindPrevious returns the revision just before the last change of a key that exists. It returns 0 unless that state
// is known exactly, and a call with Overwrite would write the key from it.
func (r Request) FindPrevious(ctx context.Context, f *state.Finder, client *cluster.Client, key string) (int64, error) {
	present, err := client.GetKey(ctx, key)
	if err != nil || present == nil || present.Version == 1 {
		return 0, err
	}

	revision := present.ModRevision - 1
	point, err := f.Resolve(ctx, state.Request{At: strconv.FormatInt(revision, 10), Writes: true})
	if err != nil || !point.Exact() {
		return 0, err
	}

	r.Point, r.Ranges, r.Overwrite = point, []dbfile.KeyRange{dbfile.OneKey(key)}, true
	steps, _, err := Plan(ctx, f, client, r)
	if err != nil || !slices.ContainsFunc(steps, Step.UndoesLastChange) {
		return 0, err
	}
	return revision, nil
}
