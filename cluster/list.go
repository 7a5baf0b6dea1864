package cluster

import (
	"context"
	"time"

	"github.com/requorum/requorum/cluster/internal/parallel"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A Listing is what the stores have of one cluster at one moment.
type Listing struct {
	Cluster *Cluster
	Backups []catalog.Snapshot // the oldest first
	Unread  error              // why there can be more backups, or nil

	history *history.History
}

// List lists the backups in the stores that respond, and warns of those that do not count.
func (c *Cluster) List(ctx context.Context) (Listing, error) {
	all, err := ListAll(ctx, []*Cluster{c})
	if err != nil {
		return Listing{}, err
	}
	return all[0], nil
}

// ListAll is [Cluster.List] for many clusters at the same time.
func ListAll(ctx context.Context, clusters []*Cluster) (all []Listing, err error) {
	repos := make([]*repository.Repository, len(clusters))
	for i, c := range clusters { // in turn, because they share their stores
		if repos[i], err = c.Repository(ctx); err != nil {
			return nil, err
		}
	}

	for i, h := range loadAll(ctx, repos) {
		c := clusters[i]
		h.Warn(c.Log())
		for _, s := range h.Changes().Trust.Last().Suspect {
			c.Note("warning: backup %s of %s has no valid signature, and counts only if it is named", s.ID,
				s.Time.Format(time.RFC3339))
		}
		all = append(all, Listing{Cluster: c, Backups: h.Snaps, Unread: h.SnapsErr, history: h})
	}
	return all, nil
}

// loadAll returns the history of each repository.
func loadAll(ctx context.Context, repos []*repository.Repository) []*history.History {
	all := make([]*history.History, len(repos))
	parallel.Each(len(repos), func(i int) { all[i] = history.Load(ctx, repos[i]) })
	return all
}

// EarlyLines returns the [history.EarlyLines] of the cluster.
func (l Listing) EarlyLines() map[string]string { return history.EarlyLines(l.history.Lines) }

// NewestRanges returns the revisions that can be restored, as far as a number of manifests shows them. The others are
// unknown, and [Cluster.ListRanges] returns why.
func (l Listing) NewestRanges(ctx context.Context, manifests int) catalog.Ranges {
	ranges, _ := l.history.Ranges(ctx, manifests)
	return ranges
}

// A RangeListing has the revisions of a cluster that can be restored exactly, and the gaps between them.
type RangeListing struct {
	Ranges     catalog.Ranges
	Unread     error             // why some ranges are unknown, or nil
	EarlyLines map[string]string // see [history.EarlyLines]
}

// ListRanges reads the manifests of all backups, and lists the captured changes.
func (c *Cluster) ListRanges(ctx context.Context) (l RangeListing, _ error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return l, err
	}
	h := history.Load(ctx, repo)
	l.Ranges, l.Unread = h.Ranges(ctx, len(h.Snaps))
	l.EarlyLines = history.EarlyLines(h.Lines)

	queue := repo.Changes().Queue
	for _, span := range queue.Spans(ctx) {
		c.Note("the changes of %s wait for a store in %s; only this machine reads them there", span, queue)
	}
	return l, nil
}

// A LineListing has the lines of a cluster. A line is one unbroken history of its etcd.
type LineListing struct {
	Lines   []catalog.Line
	Current string // the line that new backups continue, or ""
	Unread  error  // why there can be more lines, or nil
}

// ListLines lists the lines in the stores that respond.
func (c *Cluster) ListLines(ctx context.Context) (LineListing, error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return LineListing{}, err
	}
	h := history.Load(ctx, repo)
	current, _ := h.Current()
	return LineListing{Lines: h.Lines, Current: current.Line, Unread: h.LinesErr}, nil
}
