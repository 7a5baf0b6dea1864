// Package names finds the clusters in a store. A name is a cluster: a command with a name reads and writes only below
// it, except for the pair in pair.go.
//
// Its names can change. Programs use package requorum.
package names

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/cluster/internal/parallel"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/summary"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// searchTimeout limits all reading below other names.
const searchTimeout = time.Minute

// A Place is where a cluster has its backups. It checks no signatures, because other names have other keys.
type Place struct {
	Stores []repository.Named
	Path   string
}

// A StoredName is a cluster in a store, for a user who must choose one.
type StoredName struct {
	Path   string
	Newest catalog.Manifest // the zero value if no backup could be read
}

// Describe returns the time, the host and the keys of the newest backup.
func (n StoredName) Describe(now time.Time) string {
	m := n.Newest
	if m.ID == "" {
		return "last backup not known"
	}
	text := "last backup of " + summary.FormatMoment(m.Time, now)
	if m.Host != "" {
		text += " by host " + message.SafeLine(m.Host)
	}
	return fmt.Sprintf("%s, with %s at revision %d", text, catalog.Count(m.Keys, "key"), m.Revision)
}

// ListChoices returns the names among which a writer without a name must choose. The result is empty if the writer
// takes its usual name p.Path: the stores have that name, or no other. So it is if a store fails, because a job that
// runs must not stop then.
func (p Place) ListChoices(ctx context.Context) []StoredName {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	if isStored, err := p.isStored(ctx); isStored || err != nil {
		return nil
	}

	var stores []storage.Store
	for _, s := range p.Stores {
		stores = append(stores, s.Store)
	}
	paths, _ := pathsIn(ctx, stores...) // credentials often cover only their own cluster
	if slices.Contains(paths, p.Path) {
		return nil
	}
	return p.ReadNames(ctx, paths)
}

// ReadNames returns the newest backup of each of these paths in the stores of p.
func (p Place) ReadNames(ctx context.Context, paths []string) []StoredName {
	stored := make([]StoredName, len(paths))
	parallel.Each(len(paths), func(i int) {
		newest, _ := Place{Stores: p.Stores, Path: paths[i]}.ReadLatest(ctx) // the name is a choice all the same
		stored[i] = StoredName{Path: paths[i], Newest: newest}
	})
	return stored
}

// ReadLatest returns the manifest of the backup that a restore would take, or the zero value.
func (p Place) ReadLatest(ctx context.Context) (catalog.Manifest, error) {
	repo, err := p.open()
	if err != nil {
		return catalog.Manifest{}, err
	}
	h := history.Load(ctx, repo)
	if latest, ok := h.Latest(); ok {
		return repo.Manifest(ctx, latest)
	}
	return catalog.Manifest{}, h.SnapsErr
}

func (p Place) open() (*repository.Repository, error) {
	return repository.New(repository.Options{Cluster: p.Path, Stores: p.Stores})
}

// isStored reports whether the cluster has a line. That takes one request to a store which lacks the cluster.
func (p Place) isStored(ctx context.Context) (isStored bool, unlisted error) {
	for _, s := range p.Stores {
		for _, err := range s.Store.List(ctx, p.Path+"/"+catalog.LinesPrefix, "") {
			if err == nil {
				return true, nil
			}
			unlisted = &repository.StoreError{Store: s.Name, Err: err}
		}
	}
	return false, unlisted
}
