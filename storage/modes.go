package storage

import "context"

// IgnoresModes reports whether a store is known to let other users read the files that it creates as private, as many
// shares do. A store that cannot create a file now returns false.
func IgnoresModes(ctx context.Context, store any) bool {
	directory, _, ok := find[interface {
		IgnoresModes(ctx context.Context) bool
	}](store)
	return ok && directory.IgnoresModes(ctx)
}
