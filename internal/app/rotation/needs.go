package rotation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A User is a cluster that has the identity file.
type User struct {
	Recipients []string
	Repository *repository.Repository
}

// A Need is what still depends on an old key.
type Need struct {
	Recipient string   `json:"recipient"`
	Clusters  []string `json:"clusters,omitempty"` // that still encrypt to it
	// Backups and Streams count what no newer key in the file opens. A stream is a series of captured changes.
	Backups int      `json:"backups"`
	Streams int      `json:"streams"`
	Stores  []string `json:"stores,omitempty"` // that have them
	Needed  bool     `json:"needed"`           // also if a store could not be read
}

// String describes the need for a person.
func (n Need) String() string {
	var stored []string
	if n.Backups > 0 {
		stored = append(stored, catalog.Count(n.Backups, "backup"))
	}
	if n.Streams > 0 {
		stored = append(stored, "captured changes")
	}
	switch {
	case len(stored) > 0:
		return fmt.Sprintf("the old key %s is still needed for %s in store %s", n.Recipient, strings.Join(stored, " and "),
			strings.Join(n.Stores, " and "))
	case len(n.Clusters) > 0:
		return fmt.Sprintf("the old key %s is still a recipient of %s", n.Recipient, safetext.Line(
			strings.Join(n.Clusters, " and ")))
	case n.Needed:
		return fmt.Sprintf("it is unknown whether a store needs the old key %s", n.Recipient)
	}
	return fmt.Sprintf("no store needs the old key %s any more", n.Recipient)
}

func (n *Need) addStores(names ...string) {
	n.Stores = slices.Compact(slices.Sorted(slices.Values(append(n.Stores, names...))))
}

// Needs returns the need of each key but the newest. An object counts for the newest key that opens it. After an
// error, every key counts as needed.
func (f *KeyFile) Needs(ctx context.Context, users []User) ([]Need, error) {
	needs := make([]Need, len(f.Keys))
	var errs []error
	for _, u := range users {
		errs = append(errs, f.countBackups(ctx, u.Repository, needs), f.countStreams(ctx, u.Repository, needs))
		for i, k := range f.Keys {
			if slices.Contains(u.Recipients, k.Recipient) {
				needs[i].Clusters = append(needs[i].Clusters, u.Repository.Cluster())
			}
		}
	}
	err := errors.Join(errs...)
	for i, n := range needs {
		needs[i].Recipient = f.Keys[i].Recipient
		needs[i].Needed = err != nil || n.Backups+n.Streams+len(n.Clusters) > 0
	}
	return needs[:len(needs)-1], err
}

// countBackups includes the backups that are restored only when a person names them.
func (f *KeyFile) countBackups(ctx context.Context, repo *repository.Repository, needs []Need) error {
	snaps, err := repo.Snapshots(ctx)
	errs := []error{err}
	for _, snap := range slices.Concat(snaps, repo.Changes().Trust.Last().Suspect) {
		if !snap.Encrypted {
			continue
		}
		m, err := repo.Manifest(ctx, snap)
		errs = append(errs, err)
		for i, k := range slices.Backward(f.Keys) {
			if slices.Contains(m.Recipients, k.Recipient) {
				needs[i].Backups++
				needs[i].addStores(snap.Stores...)
				break
			}
		}
	}
	return errors.Join(errs...)
}

func (f *KeyFile) countStreams(ctx context.Context, repo *repository.Repository, needs []Need) error {
	var ids []age.Identity
	for _, k := range f.Keys {
		ids = append(ids, k.Identity)
	}
	archive := repo.Changes().WithQueue()
	listing := archive.List(ctx, nil, 0)
	errs := []error{listing.Err}
	for _, s := range listing.Streams {
		i, err := archive.LastIdentity(ctx, s, ids)
		if errs = append(errs, err); i < 0 {
			continue
		}
		needs[i].Streams++
		for _, o := range s.Objects {
			if !slices.Contains(needs[i].Stores, o.Store) {
				needs[i].addStores(o.Store)
			}
		}
	}
	return errors.Join(errs...)
}
