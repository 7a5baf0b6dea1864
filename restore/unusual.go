package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// recentBackups are the backups of one line in the days before the chosen one, the newest first. Each manifest is read
// once. It is empty if it cannot be read.
type recentBackups struct {
	backups   []catalog.Snapshot
	manifests []*catalog.Manifest
	read      func(catalog.Snapshot) (catalog.Manifest, error)
}

func (ar *archive) recentBackups(ctx context.Context, earlier []catalog.Snapshot, until time.Time) *recentBackups {
	old := func(s catalog.Snapshot) bool { return until.Sub(s.Time) > decide.Recent }
	d := &recentBackups{backups: slices.DeleteFunc(slices.Clone(earlier), old)}
	d.read = func(s catalog.Snapshot) (catalog.Manifest, error) { return ar.backupRepository().Manifest(ctx, s) }
	slices.SortStableFunc(d.backups, func(a, b catalog.Snapshot) int {
		return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Revision, a.Revision))
	})
	d.manifests = make([]*catalog.Manifest, len(d.backups))
	return d
}

func (d *recentBackups) manifest(i int) catalog.Manifest {
	if d.manifests[i] == nil {
		m, err := d.read(d.backups[i])
		if err != nil {
			m = catalog.Manifest{}
		}
		d.manifests[i] = &m
	}
	return *d.manifests[i]
}

// lastWith returns the newest backup for which had is true. It reads one manifest of each day and the oldest one, and
// then searches between two of them.
func (d *recentBackups) lastWith(had func(catalog.Manifest) bool) (catalog.Manifest, bool) {
	lacks, day := -1, time.Time{} // the oldest backup that is known to lack it, and its day
	for i, s := range d.backups {
		this := s.Time.Truncate(24 * time.Hour)
		if i > 0 && i < len(d.backups)-1 && this.Equal(day) {
			continue
		}
		day = this
		if !had(d.manifest(i)) {
			lacks = i
			continue
		}
		last := i
		for last-lacks > 1 {
			if middle := (last + lacks) / 2; had(d.manifest(middle)) {
				last = middle
			} else {
				lacks = middle
			}
		}
		return d.manifest(last), true
	}
	return catalog.Manifest{}, false
}

// findUnlike returns the newest earlier backup with far more keys than latest, and the newest one with far more
// members.
func (ar *archive) findUnlike(ctx context.Context, earlier []catalog.Snapshot, latest lineage.Backup) (
	found []lineage.Backup) {
	days := ar.recentBackups(ctx, earlier, latest.Time)
	for _, isUnlike := range []func(catalog.Manifest) bool{
		func(m catalog.Manifest) bool { return ar.backupOf(m).HasTwice(latest.Keys, latest.LeasedKeys) },
		func(m catalog.Manifest) bool { return ar.backupOf(m).Outnumbers(latest) },
	} {
		if m, ok := days.lastWith(isUnlike); ok {
			found = append(found, ar.backupOf(m))
		}
	}
	slices.SortFunc(found, func(a, b lineage.Backup) int { return cmp.Compare(b.Revision, a.Revision) })
	return found
}

// backupOf returns the backup of a manifest, without captured changes.
func (ar *archive) backupOf(m catalog.Manifest) lineage.Backup {
	b := lineage.BackupOf(m)
	b.Voters, b.Unsigned = len(votersOf(m)), !m.Signed && changes.Of(ar.backupRepository()).Trust.Enforces()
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

// adviseEarlier adds the command for the backup before the source, if err means that the source is damaged.
func (ar *archive) adviseEarlier(ctx context.Context, g *groundwork, err error) error {
	var earlier catalog.Snapshot
	for _, s := range g.history.snaps {
		if s.Line == g.src.Line && !s.Failed() && isNewer(g.src.from.Backup, s) && isNewer(s, earlier) {
			earlier = s
		}
	}
	if !errors.Is(err, repository.ErrVerify) || earlier.ID == "" {
		return err
	}
	return fmt.Errorf("%w; the backup before it is of %s: %s", err, stamp(earlier.Time),
		ar.commandLine("restore", "--at "+ar.refInstead(ctx, g.history, earlier, g.src.Source), "--plan"))
}
