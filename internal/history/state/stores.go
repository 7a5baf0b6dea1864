package state

import (
	"fmt"
	"slices"

	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// EmptyStores returns the stores without a backup, if other stores have some. Such a store can be the mount point of a
// missing disk, so what it has is unknown. snaps must be marked by [catalog.Mark].
func EmptyStores(stores []string, snaps []catalog.Snapshot) []string {
	used := map[string]bool{}
	for _, s := range snaps {
		for _, store := range s.Stores {
			used[store] = used[store] || s.SavedFor == ""
		}
	}
	empty := slices.DeleteFunc(slices.Clone(stores), func(store string) bool { return used[store] })
	if len(empty) == len(stores) {
		return nil
	}
	return empty
}

// Doubts returns why there can be newer backups than those that are listed, for each of the stores that is the reason.
func (f *Finder) Doubts(stores []string) (doubts []string) {
	snaps := slices.Clone(f.Snaps)
	catalog.Mark(snaps, f.Lines)
	empty := EmptyStores(stores, snaps)
	for _, store := range stores {
		isSilent := func(e *repository.StoreError) bool { return e.Store == store }
		if slices.ContainsFunc(repository.StoreErrors(f.Unlisted), isSilent) {
			doubts = append(doubts, fmt.Sprintf("store %s does not answer, and may have newer backups", store))
		} else if slices.Contains(empty, store) {
			doubts = append(doubts, fmt.Sprintf("store %s is empty, and may have newer backups if it is not mounted", store))
		}
	}
	return doubts
}
