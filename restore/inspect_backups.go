package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// recentBackups are the backups of one line in the days before the chosen one, the newest first. Each manifest is read
// once. It is empty if it cannot be read.
type recentBackups struct {
	backups   []catalog.Snapshot
	manifests []*catalog.Manifest
	read      func(catalog.Snapshot) (catalog.Manifest, error)
}

func (h *storedHistory) recentBackups(ctx context.Context, earlier []catalog.Snapshot,
	until time.Time) *recentBackups {
	old := func(s catalog.Snapshot) bool { return until.Sub(s.Time) > decide.Recent }
	d := &recentBackups{backups: slices.DeleteFunc(slices.Clone(earlier), old)}
	d.read = func(s catalog.Snapshot) (catalog.Manifest, error) { return h.Manifest(ctx, s) }
	slices.SortStableFunc(d.backups, func(a, b catalog.Snapshot) int {
		return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Revision, a.Revision))
	})
	d.manifests = make([]*catalog.Manifest, len(d.backups))
	return d
}

func (b *recentBackups) manifest(i int) catalog.Manifest {
	if b.manifests[i] == nil {
		m, err := b.read(b.backups[i])
		if err != nil {
			m = catalog.Manifest{}
		}
		b.manifests[i] = &m
	}
	return *b.manifests[i]
}

// readSamples reads the manifests of the last backup of each day and of the oldest one, all at once. It returns their
// indexes.
func (b *recentBackups) readSamples() (samples []int) {
	dayOf := func(i int) time.Time { return b.backups[i].Time.Truncate(24 * time.Hour) }
	var reads sync.WaitGroup
	for i := range b.backups {
		if i == 0 || i == len(b.backups)-1 || !dayOf(i).Equal(dayOf(i-1)) {
			samples = append(samples, i)
			reads.Go(func() { b.manifest(i) })
		}
	}
	reads.Wait()
	return samples
}

// lastWith returns the newest backup for which had is true. It tries the samples, and searches between two of them.
func (b *recentBackups) lastWith(had func(catalog.Manifest) bool) (catalog.Manifest, bool) {
	lacks := -1 // the oldest backup that is known to lack it
	for _, i := range b.readSamples() {
		if !had(b.manifest(i)) {
			lacks = i
			continue
		}
		last := i
		for last-lacks > 1 {
			if middle := (last + lacks) / 2; had(b.manifest(middle)) {
				last = middle
			} else {
				lacks = middle
			}
		}
		return b.manifest(last), true
	}
	return catalog.Manifest{}, false
}

// findUnlike returns the newest earlier backup with far more keys than latest, and the newest one with far more
// members.
func (sb *storedBackups) findUnlike(ctx context.Context, h *storedHistory, earlier []catalog.Snapshot,
	latest history.Backup) (found []history.Backup) {
	days := h.recentBackups(ctx, earlier, latest.Time)
	for _, isUnlike := range []func(catalog.Manifest) bool{
		func(m catalog.Manifest) bool { return sb.backupOf(m).LosesMostKeys(latest) },
		func(m catalog.Manifest) bool { return sb.backupOf(m).Outnumbers(latest) },
	} {
		if m, ok := days.lastWith(isUnlike); ok {
			found = append(found, sb.backupOf(m))
		}
	}
	slices.SortFunc(found, func(a, b history.Backup) int { return cmp.Compare(b.Revision, a.Revision) })
	return found
}

// backupOf returns the backup of a manifest, without captured changes.
func (sb *storedBackups) backupOf(m catalog.Manifest) history.Backup {
	b := history.BackupOf(m)
	b.Voters, b.Unsigned = len(votersOf(m)), !m.Signed && sb.backupRepository().Changes().Trust.Enforces()
	return b
}

// noteUnencrypted returns a note if a backup is not encrypted but other recent ones are: another configuration may have
// taken it. Else it returns "".
func noteUnencrypted(snaps []catalog.Snapshot, chosen catalog.Snapshot) string {
	if chosen.Encrypted {
		return ""
	}
	for _, s := range slices.Backward(snaps) {
		age := chosen.Time.Sub(s.Time)
		if s.Encrypted && s.Line == chosen.Line && age >= 0 && age <= decide.Recent {
			return fmt.Sprintf("it is not encrypted, and %s of %s is", s.ID, stamp(s.Time))
		}
	}
	return ""
}

// checkDrill reports what the latest drill found about the chosen backup, or nothing without a drill. A failed drill
// is a warning: the restore compares every byte itself, and there may be no better backup.
func (sb *storedBackups) checkDrill(ctx context.Context, history *storedHistory,
	src *databaseSource) []message.Finding {
	if src == nil || src.Kind != "store" {
		return nil
	}
	i := slices.IndexFunc(history.Snaps, func(s catalog.Snapshot) bool { return s.ID == src.ID })
	if i < 0 || !history.Snaps[i].Drilled.Known() {
		return nil
	}
	chosen := history.Snaps[i]
	check := message.Finding{Name: "drill", Severity: message.OK,
		What: fmt.Sprintf("backup %s was restored in drill %s at %s",
			chosen.ID, chosen.Drilled.ID, stamp(chosen.Drilled.Time))}
	if !chosen.Drilled.Failed {
		return []message.Finding{check}
	}
	why, err := sb.backupRepository().DrillFailure(ctx, chosen.Drilled.Drill)
	if err != nil {
		why = "why is in its report, for the record cannot be read: " + err.Error()
	}
	check.Severity = message.Warning
	check.What = fmt.Sprintf("the latest drill of backup %s, %s at %s, failed: %s; ", chosen.ID, chosen.Drilled.ID,
		stamp(chosen.Drilled.Time), why)
	if better := newestRestored(history.Snaps, chosen); better != nil {
		check.What += fmt.Sprintf("the newest backup that a drill restored is %s of %s, revision %d: --at %s",
			better.ID, stamp(better.Time), better.Revision, sb.refInstead(ctx, history, *better, src.Source))
	} else {
		check.What += "no other backup was restored in a drill"
	}
	return []message.Finding{check}
}

// newestRestored returns the newest backup that its latest drill restored, preferably of the same line as chosen. It
// returns nil if there is none.
func newestRestored(snaps []catalog.Snapshot, chosen catalog.Snapshot) (best *catalog.Snapshot) {
	for _, s := range snaps { // the oldest first
		if s.Failed() || s.Drilled.Failed || !s.Drilled.Known() || best != nil && best.Line == chosen.Line &&
			s.Line != chosen.Line {
			continue
		}
		best = &s
	}
	return best
}

// newFinder returns a finder of the backups in a store, or in all stores if store is empty.
func (sb *storedBackups) newFinder(stored *storedHistory, store string) *history.Finder {
	return &history.Finder{History: stored.WithSnaps(stored.backupsIn(store)), Now: sb.asked, Store: store,
		Create: sb.create}
}

// listHolds returns the holds of the cluster that can be read. check reports the others.
func (sb *storedBackups) listHolds(ctx context.Context) []catalog.Hold {
	holds, _ := sb.Repository.Holds(ctx)
	return slices.DeleteFunc(holds, func(h catalog.Hold) bool { return h.Cluster != sb.Cluster })
}
