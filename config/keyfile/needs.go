package keyfile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A KeyUser is a cluster that may use an identity file.
type KeyUser struct {
	IdentityFile string
	Recipients   []string
	Open         func(context.Context) (*repository.Repository, error)
}

// An openUser is a cluster that has the identity file, with its stores.
type openUser struct {
	recipients []string
	repo       *repository.Repository
}

// A KeyNeed is what still depends on an old key.
type KeyNeed struct {
	Recipient string   `json:"recipient"`
	Clusters  []string `json:"clusters,omitempty"` // that still encrypt to it
	// Backups and Streams count what no newer key in the file opens. A stream is a series of captured changes.
	Backups int      `json:"backups"`
	Streams int      `json:"streams"`
	Stores  []string `json:"stores,omitempty"` // that have them
	Needed  bool     `json:"needed"`           // also if a store could not be read, or is not recognised
}

// String describes the need for the operator.
func (n KeyNeed) String() string {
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
		return fmt.Sprintf("the old key %s is still a recipient of %s", n.Recipient, message.SafeLine(
			strings.Join(n.Clusters, " and ")))
	case n.Needed:
		return fmt.Sprintf("it is unknown whether a store needs the old key %s", n.Recipient)
	}
	return fmt.Sprintf("no store needs the old key %s any more", n.Recipient)
}

func (n *KeyNeed) addStores(names ...string) {
	n.Stores = slices.Compact(slices.Sorted(slices.Values(append(n.Stores, names...))))
}

// Needs returns the need of each key but the newest, in the clusters that have this file. An object counts for the
// newest key that opens it. A key also counts as needed if a store cannot be read, or may not be the one that was
// written to; the error names that store. If the stores of a cluster cannot be opened, Needs returns only the error.
func (f *File) Needs(ctx context.Context, clusters []KeyUser) ([]KeyNeed, error) {
	var users []openUser
	for _, cl := range clusters {
		if !disk.IsSameFile(cl.IdentityFile, f.Path) {
			continue
		}
		repo, err := cl.Open(ctx)
		if err != nil {
			return nil, err
		}
		users = append(users, openUser{cl.Recipients, repo})
	}
	needs := make([]KeyNeed, len(f.Keys))
	var errs []error
	for _, u := range users {
		errs = append(errs, f.countBackups(ctx, u.repo, needs), f.countStreams(ctx, u.repo, needs))
		for i, k := range f.Keys {
			if slices.Contains(u.recipients, k.Recipient) {
				needs[i].Clusters = append(needs[i].Clusters, u.repo.Cluster())
			}
		}
	}
	err := errors.Join(errs...)
	for i, n := range needs {
		needs[i].Recipient = f.Keys[i].Recipient
		needs[i].Needed = err != nil || n.Backups+n.Streams+len(n.Clusters) > 0
	}
	needs = needs[:len(needs)-1]
	var unknown []error
	for i := range needs {
		if !needs[i].Needed {
			unrecognised := recogniseStores(ctx, users, f.Keys[i+1])
			needs[i].Needed, unknown = unrecognised != nil, append(unknown, unrecognised)
		}
	}
	return needs, errors.Join(append(unknown, err)...)
}

// recogniseStores returns an error unless every store was written to before the key successor was made. Any other store
// can be the mount point of a missing disk, even if it has backups by now.
func recogniseStores(ctx context.Context, users []openUser, successor Key) error {
	if successor.created.IsZero() {
		return fmt.Errorf("the stores cannot be recognised, because no line %q stands above the key %s",
			createdComment+"TIME", successor.Recipient)
	}
	var errs []error
	for _, u := range users {
		for _, s := range u.repo.Changes().Stores {
			switch isOld, err := history.WasWrittenBefore(ctx, s.Store, successor.created); {
			case err != nil:
				errs = append(errs, fmt.Errorf("store %s: %w", s.Name, err))
			case !isOld:
				errs = append(errs, fmt.Errorf("store %s has nothing of %s from before the key was replaced on %s: is it "+
					"mounted, with the right path or bucket? If it is new, the store before it may need the old key",
					s.Name, u.repo.Cluster(), successor.created.Format(time.DateOnly)))
			}
		}
	}
	return errors.Join(errs...)
}

// countBackups includes the backups that are restored only when the operator names them.
func (f *File) countBackups(ctx context.Context, repo *repository.Repository, needs []KeyNeed) error {
	h := history.Load(ctx, repo)
	errs := []error{h.SnapsErr}
	for _, snap := range slices.Concat(h.Snaps, repo.Changes().Trust.Last().Suspect) {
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

func (f *File) countStreams(ctx context.Context, repo *repository.Repository, needs []KeyNeed) error {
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
