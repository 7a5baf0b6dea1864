package restorekeys

import (
	"context"
	"errors"
	"slices"

	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/deletion"
	"github.com/requorum/requorum/internal/history/state"
)

// FindDeletion returns the value of --at for the state before the keys of the request were deleted, or "". mass is nil
// unless that was an open mass deletion. Both are valid also with an error, which is why more can be unknown.
func (r Request) FindDeletion(ctx context.Context, f *state.Finder, repo deletion.Repository) (ref string,
	mass *decide.Deletion, err error) {
	history, err := deletion.Find(ctx, f, repo, r.Point.Line, nil)
	if mass = history.Open(); mass != nil && r.overlaps(dbfile.WithPrefix(mass.Prefix)) {
		return mass.Ref, mass, err
	}
	ref, lastErr := history.BeforeLast(ctx, func(key string) bool { return r.overlaps(dbfile.OneKey(key)) })
	return ref, nil, errors.Join(err, lastErr)
}

// overlaps reports whether the request selects any key of a range.
func (r Request) overlaps(keys dbfile.KeyRange) bool {
	return slices.ContainsFunc(r.Ranges, func(own dbfile.KeyRange) bool {
		return own.Contains(keys.From) || keys.Contains(own.From)
	})
}
