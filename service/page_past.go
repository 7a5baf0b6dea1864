package service

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// week is how far back the pages show failed runs, outages, mass deletions and trends.
const week = 7 * 24 * time.Hour

// manifestsAtOnce limits the simultaneous requests of one page.
const manifestsAtOnce = 16

// Past is what the timeline and the trends of a cluster show beside its ranges. The oldest entries come first.
type Past struct {
	Backups   []PastBackup
	Restores  []catalog.Run // and rollbacks
	Deletions []decide.Deletion
}

// PastBackup is a backup on the timeline.
type PastBackup struct {
	ID          string
	Time        time.Time
	Failed      bool  // its verification
	Bytes, Keys int64 // of its database; Bytes is 0 while the manifest is unread
}

// pastCache keeps what a listing does not show of the last week. It is safe for concurrent use.
type pastCache struct {
	mu        sync.Mutex
	manifests map[string]manifestSummary // by the IDs of backups
	deletions []decide.Deletion          // they outlast the backups that record them
}

// manifestSummary is the result of reading a manifest.
type manifestSummary struct {
	bytes, keys int64
	failedAt    time.Time // zero if it was read
}

// noteDeletion puts a mass deletion that a search has found on the timeline of a cluster.
func (s *service) noteDeletion(cluster string, d decide.Deletion) {
	if cr, err := s.unit(cluster); err == nil {
		cr.past.addDeletion(d, s.options.Now())
	}
}

// addDeletion adds a mass deletion. Of two reports of one deletion, the one that has seen more of it counts. A deletion
// without a time has happened by now.
func (p *pastCache) addDeletion(d decide.Deletion, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if d.Time.IsZero() {
		d.Time = now
	}
	isSame := func(known decide.Deletion) bool { return known.Before < d.Last && d.Before < known.Last }
	if i := slices.IndexFunc(p.deletions, isSame); i < 0 {
		p.deletions = append(p.deletions, d)
	} else if d.Deleted > p.deletions[i].Deleted {
		p.deletions[i] = d
	}
	p.deletions = slices.DeleteFunc(p.deletions, func(d decide.Deletion) bool { return now.Sub(d.Time) > week })
	slices.SortFunc(p.deletions, func(a, b decide.Deletion) int { return a.Time.Compare(b.Time) })
}

// isOnTimeline reports whether a moment can select the backup. Imports and unconfirmed lines must be named.
func isOnTimeline(b catalog.Snapshot) bool { return b.Committed && !b.Imported && !b.Unconfirmed }

// unread returns the backups of the last week whose manifests must be read, the newest first, each with only the stores
// that have responded. It forgets all other backups.
func (p *pastCache) unread(s *Stored, now time.Time) (backups []catalog.Snapshot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := map[string]manifestSummary{}
	for _, b := range slices.Backward(s.Snaps) {
		if !isOnTimeline(b) || b.Failed() || now.Sub(b.Time) > week {
			continue
		}
		if m, ok := p.manifests[b.ID]; ok && (m.failedAt.IsZero() || now.Sub(m.failedAt) < listInterval) {
			kept[b.ID] = m
			continue
		}
		b.Stores = slices.DeleteFunc(slices.Clone(b.Stores), func(store string) bool { return s.StoreErr[store] != nil })
		if len(b.Stores) > 0 {
			backups = append(backups, b)
		}
	}
	p.manifests = kept
	return backups
}

// read adds the manifest of a backup. The trends leave out a backup whose manifest cannot be read.
func (p *pastCache) read(ctx context.Context, repo *repository.Repository, b catalog.Snapshot, now time.Time) {
	if ctx.Err() != nil {
		return
	}
	summary := manifestSummary{failedAt: now}
	if m, err := repo.Manifest(ctx, b); err == nil {
		summary = manifestSummary{bytes: m.Data.Bytes, keys: m.Keys}
		for _, d := range decide.RecordedDeletions(m) {
			p.addDeletion(d, now)
		}
	} else if ctx.Err() != nil {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.manifests[b.ID] = summary
}

// readManifests reads the manifests that the pages of some clusters lack, so these requests cost nothing while no page
// is open. It returns within [pageTimeout], and the next call continues.
func (s *service) readManifests(ctx context.Context, clusters ...*clusterRunner) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	now := s.options.Now()
	var reads errgroup.Group
	reads.SetLimit(manifestsAtOnce)
	for _, cr := range clusters {
		stored := cr.current().Stored
		if stored == nil {
			continue
		}
		c, _ := cr.configuration()
		for _, b := range cr.past.unread(stored, now) {
			reads.Go(func() error {
				cr.past.read(ctx, c.Repository, b, now)
				return nil
			})
		}
	}
	_ = reads.Wait() // no function returns an error
}

// of returns the past of a listing, as far as its manifests are read.
func (p *pastCache) of(s *Stored) Past {
	p.mu.Lock()
	defer p.mu.Unlock()
	isReplacement := func(r catalog.Run) bool { return r.Kind == catalog.ReplaceRecords }
	past := Past{Deletions: slices.Clone(p.deletions)}
	past.Restores = slices.DeleteFunc(slices.Clone(s.Restores), isReplacement)
	for _, b := range s.Snaps {
		if m := p.manifests[b.ID]; isOnTimeline(b) {
			past.Backups = append(past.Backups, PastBackup{b.ID, b.Time, b.Failed(), m.bytes, m.keys})
		}
	}
	slices.SortStableFunc(past.Backups, func(a, b PastBackup) int { return a.Time.Compare(b.Time) })
	return past
}
