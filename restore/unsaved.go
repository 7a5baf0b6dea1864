package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/storage/catalog"
)

// unsavedWrites are the writes in a run's old data dirs that neither a backup nor the run's own source has.
type unsavedWrites struct {
	members map[string]string // why, by member
	changes []Changed         // those of the member that went farthest; nil if they cannot be read
}

// String describes the writes for a person, with the changed keys.
func (u unsavedWrites) String() string {
	by := map[string][]string{} // members by what they hold
	for _, name := range slices.Sorted(maps.Keys(u.members)) {
		by[u.members[name]] = append(by[u.members[name]], name)
	}
	var parts []string
	for _, what := range slices.Sorted(maps.Keys(by)) {
		parts = append(parts, what+" on "+strings.Join(by[what], ", "))
	}
	text := strings.Join(parts, "; ")
	var changed []string
	for _, c := range u.changes {
		changed = append(changed, c.String())
	}
	if len(changed) > 0 {
		text += "; changed keys: " + strings.Join(changed, ", ")
	}
	return text
}

// findUnsaved compares the old data dirs that a run kept with its source and with the backups of the same history.
func (r *restoration) findUnsaved(ctx context.Context, of Plan) (u unsavedWrites, err error) {
	if of.Kind == PlanReplace { // the cluster served on, with everything that it had acknowledged
		return u, nil
	}
	found, unreadable, err := r.survivors(ctx, nil, of.Run)
	if err = errors.Join(append(unreadable, err)...); err != nil {
		return u, err
	}
	history, err := r.loadRepository(ctx, r.Repository)
	if err != nil {
		return u, err
	}
	u.members = map[string]string{}
	for _, s := range found { // the one that goes farthest first
		if s.from == "" || of.contains(s, found) {
			continue
		}
		saved := history.lastOf(s.log.ClusterID)
		if s.maxRevision() <= saved.Revision {
			continue
		}
		u.members[s.Name] = describeUnsaved(s, saved, history.err)
		if len(u.members) == 1 {
			if u.changes, err = r.changesIn(ctx, s, saved.Revision); err != nil {
				r.Log.Warn("which keys were changed in an old data dir is unknown", "member", s.Name, "run", of.Run,
					"error", err)
			}
		}
	}
	return u, context.Cause(ctx)
}

// contains reports whether the run has restored everything in an old data dir: its source was a member of the same
// cluster whose raft log is at least as long.
func (p *Plan) contains(s survivor, all []survivor) bool {
	i := slices.IndexFunc(all, func(o survivor) bool { return o.Name == p.Source.ID })
	return p.Source.Kind == "survivor" && !p.Source.Past && i >= 0 && all[i].log.ClusterID == s.log.ClusterID &&
		s.log.compare(RaftLog{Term: p.Source.Term, Index: p.Source.Index}) <= 0
}

// lastOf returns the good backup of a cluster id with the highest revision, or a zero value. If
// several histories have the id, it is that of the one which ends first.
func (h *storedHistory) lastOf(clusterID string) (last catalog.Snapshot) {
	first := true
	for _, l := range h.lines {
		if l.ClusterID == "" || l.ClusterID != clusterID {
			continue
		}
		var highest catalog.Snapshot
		for _, s := range h.snaps {
			if s.Line == l.Line && !s.Failed() && s.Revision > highest.Revision {
				highest = s
			}
		}
		if first || highest.Revision < last.Revision {
			first, last = false, highest
		}
	}
	return last
}

// describeUnsaved returns what an old data dir may have beyond the last backup of the same history, for a person.
func describeUnsaved(s survivor, saved catalog.Snapshot, unread error) string {
	text := fmt.Sprintf("revisions %d to %d", saved.Revision+1, s.maxRevision())
	if s.maxRevision() == math.MaxInt64 {
		text = "what cannot be read"
	}
	switch {
	case saved.ID != "":
		return text + ", after backup " + saved.ID
	case unread != nil:
		return fmt.Sprintf("%s, without a backup in the stores that answered (%v)", text, unread)
	}
	return fmt.Sprintf("%s, without any backup of cluster id %s", text, s.log.ClusterID)
}

// changesIn returns which keys were changed in an old data dir above a revision. What only its raft log contains is
// left out.
func (r *restoration) changesIn(ctx context.Context, s survivor, after int64) (most []Changed, err error) {
	lock, err := r.lockSpool(s.from)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.removeSpool(s.from), lock.Close()) }()
	path := r.spoolFile(s.from, "db")
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("make a file in the spool: %w", err)
	}
	if err := errors.Join(r.fetchDB(ctx, s, f, nil), f.Close()); err != nil {
		return nil, err
	}
	var found changes
	err = dbfile.ReadChanges(path, after, found.add)
	return found.largest(), err
}
