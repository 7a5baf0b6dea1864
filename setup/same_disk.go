package setup

import (
	"context"
	"slices"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
)

// StoresOnlyBesideEtcd reports whether every store of the draft is a directory on the file system of a member's data
// dir. It returns false if that is not known.
func (d Draft) StoresOnlyBesideEtcd(ctx context.Context) bool {
	isElsewhere := func(url string) bool { return !d.isBesideEtcd(ctx, url) }
	return len(d.Stores) > 0 && !slices.ContainsFunc(d.Stores, isElsewhere)
}

func (d Draft) isBesideEtcd(ctx context.Context, url string) bool {
	store, err := config.ParseStoreURL(url)
	if err != nil || store.File == nil {
		return false
	}

	dir := absolute(store.File.Path)
	// the first backup reports a store that hangs
	isBeside, _ := disk.CallTimed(ctx, disk.NewTimedDir(dir), func() (bool, error) {
		place := disk.NearestExisting(dir)
		return slices.ContainsFunc(d.found.members, func(m foundMember) bool {
			isHere := m.host == "" && m.flags != nil
			return isHere && disk.IsSameDevice(place, m.flags.DataDir)
		}), nil
	})
	return isBeside
}
