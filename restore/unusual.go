package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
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

func (r *restoration) recentBackups(ctx context.Context, earlier []catalog.Snapshot,
	chosen catalog.Snapshot) *recentBackups {
	old := func(s catalog.Snapshot) bool { return chosen.Time.Sub(s.Time) > recent }
	d := &recentBackups{backups: slices.DeleteFunc(slices.Clone(earlier), old)}
	d.read = func(s catalog.Snapshot) (catalog.Manifest, error) { return r.backupRepository().Manifest(ctx, s) }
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
func (d *recentBackups) lastWith(had func(catalog.Manifest) bool) (catalog.Snapshot, catalog.Manifest, bool) {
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
		return d.backups[last], d.manifest(last), true
	}
	return catalog.Snapshot{}, catalog.Manifest{}, false
}

// refuseUnusual refuses to choose a backup silently if it looks like the result of a mistake: most keys of earlier
// backups are missing, or it comes from a part of the cluster. It offers the last backup before the mistake.
func (r *restoration) refuseUnusual(
	ctx context.Context, h *storedHistory, earlier []catalog.Snapshot, chosen catalog.Snapshot, m catalog.Manifest,
) (refusals []agents.Refusal) {
	days := r.recentBackups(ctx, earlier, chosen)
	ask := func(before catalog.Snapshot, risk, format string, args ...any) {
		refusals = append(refusals, agents.Refusal{
			What: fmt.Sprintf(format, args...),
			Risk: risk + "; the earlier backup lacks what was written since",
			Flag: fmt.Sprintf("--at %s or --at %s", h.captured.Ref(chosen), before.ID),
		})
	}
	full := func(o catalog.Manifest) bool { return hasFewKeys(m.Keys, m.LeasedKeys, o) }
	if s, o, ok := days.lastWith(full); ok {
		ask(s, "the keys may have been deleted by mistake",
			"backup %s of %s holds %d keys, an earlier one, %s of %s, held %d",
			chosen.ID, stamp(chosen.Time), m.Keys, s.ID, stamp(s.Time), o.Keys)
	}
	voters := len(votersOf(m))
	whole := func(o catalog.Manifest) bool { return voters > 0 && voters < majority(len(votersOf(o))) }
	if s, o, ok := days.lastWith(whole); ok {
		ask(s, "a member may have been split off with --force-new-cluster, while the others served on",
			"backup %s of %s is of a cluster with %s, an earlier one, %s of %s, of one with %d",
			chosen.ID, stamp(chosen.Time), catalog.Count(voters, "member"), s.ID, stamp(s.Time), len(votersOf(o)))
	}
	return refusals
}

// noteUnencrypted returns a note if a backup is not encrypted but other recent ones are: another configuration may have
// taken it. Else it returns "".
func noteUnencrypted(snaps []catalog.Snapshot, chosen catalog.Snapshot) string {
	if chosen.Encrypted {
		return ""
	}
	for _, s := range slices.Backward(snaps) {
		age := chosen.Time.Sub(s.Time)
		if s.Encrypted && s.Line == chosen.Line && age >= 0 && age <= recent {
			return fmt.Sprintf("it is not encrypted, and %s of %s is", s.ID, stamp(s.Time))
		}
	}
	return ""
}

// adviseEarlier adds the command for the backup before the source, if err means that the source is damaged.
func (r *restoration) adviseEarlier(ctx context.Context, g *groundwork, err error) error {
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
		r.commandLine("restore", "--at "+r.refInstead(ctx, g.history, earlier, g.src.Source), "--plan"))
}
