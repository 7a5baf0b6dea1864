package states

import (
	"context"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// A Period selects changes. Each end is a revision, a moment or the ID of a backup.
type Period struct {
	Since string // default the last compaction before the newest backup
	Until string // default now
}

// FindParts returns the parts of the history in a period.
func FindParts(ctx context.Context, c *cluster.Cluster, finder *history.Finder, p Period) ([]history.Part, error) {
	var first, last int64
	err := finder.Focus(ctx, p.Since, p.Until)
	if p.Since != "" && err == nil {
		first, err = finder.FirstChange(ctx, p.Since)
	}
	if p.Until != "" && err == nil {
		last, err = finder.LastChange(ctx, p.Until)
	}
	if err != nil {
		return nil, err
	}
	if last > 0 && first > last {
		return nil, message.Usage("--since %s is after --until %s", p.Since, p.Until)
	}
	parts, err := finder.Parts(ctx, first, last)
	return parts, c.AddOtherClusters(ctx, err)
}

// A ChangeLog has the changes of a period, from the backups and the running cluster. It can be read until Close.
type ChangeLog struct {
	Parts      []history.Part // in their order, with the gaps
	HasEarlier bool           // backups have changes from before the period

	finder *history.Finder
}

// A KeyChange is a put or a deletion, which happened between two times. They are zero if unknown.
type KeyChange struct {
	history.Key
	After, Before time.Time
}

// OpenChanges finds the sources of the changes in a period. The caller closes the result.
func OpenChanges(ctx context.Context, c *cluster.Cluster, p Period) (*ChangeLog, error) {
	finder, err := c.Finder(ctx)
	if err != nil {
		return nil, err
	}
	parts, err := FindParts(ctx, c, finder, p)
	if err != nil {
		finder.Close()
		return nil, err
	}
	log := &ChangeLog{Parts: parts, HasEarlier: finder.HasEarlier(parts), finder: finder}
	history.PreferRunning(parts)
	return log, nil
}

// Close removes the databases that were downloaded.
func (l *ChangeLog) Close() { l.finder.Close() }

// Each calls do for every change of the keys, in their order. It ends with the first error.
func (l *ChangeLog) Each(ctx context.Context, keys dbfile.KeyRange, do func(KeyChange) error) error {
	for _, part := range l.Parts {
		for k, err := range history.Changes(ctx, l.finder, part, keys) {
			if err != nil {
				return err
			}
			after, before := part.Written(k.ModRevision)
			if err := do(KeyChange{Key: k, After: after, Before: before}); err != nil {
				return err
			}
		}
	}
	return nil
}
