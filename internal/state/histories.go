package state

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/storage/catalog"
)

// nameHistory returns p, the point for a revision that was named alone. A cluster that was rebuilt by hand counts the
// same revisions again. If another history has the revision, the note of p names both, or the request is refused.
func (f *Finder) nameHistory(ctx context.Context, r Request, p Point, revision int64) (Point, error) {
	others := f.otherHistories(ctx, p.Line, revision)
	if len(others) == 0 {
		return p, nil
	}
	what := fmt.Sprintf("more than one history has revision %d", revision)
	if !r.Replaces && !r.Writes {
		p.Note = JoinNotes(fmt.Sprintf("%s: this is line %s; give %s", what, p.Line, strings.Join(others, ", or ")),
			p.Note)
		return p, nil
	}
	own := fmt.Sprintf("--at %s@%d for line %s", p.ID, p.Revision, p.Line)
	if p.Kind != KindStore {
		own = adviseLive(p.Source, revision)
	}
	return Point{}, agents.Refusal{
		What: what,
		Risk: "the same revision means another state in each history",
		Flag: own + ", or " + strings.Join(others, ", or "),
	}
}

// otherHistories returns how a person names a revision in each history that has it, except a line.
func (f *Finder) otherHistories(ctx context.Context, line string, revision int64) (flags []string) {
	for _, l := range f.Lines {
		t := f.timeline(l.Line)
		i := t.FirstWith(revision)
		if l.Line == line || l.Source == catalog.LineImport || i == len(t) || f.restoredAbove(l.Line, revision) {
			continue
		}
		if s, err := f.backup(ctx, t[i]); err != nil || s.contains(revision) {
			flags = append(flags, fmt.Sprintf("--at %s@%d for line %s", t[i].ID, revision, l.Line))
		} else if i > 0 {
			flags = append(flags, fmt.Sprintf("--at %s for the last backup before it in line %s", t[i-1].ID, l.Line))
		}
	}
	if len(flags) == 0 && errors.Is(f.liveErr, errOtherHistory) && f.live.contains(revision) {
		flags = append(flags, adviseLive(f.live, revision))
	}
	return flags
}

// adviseLive returns how a person names a revision that only the live source has.
func adviseLive(live *Source, revision int64) string {
	if live.Kind != KindCluster {
		return fmt.Sprintf("--from %s:%s --at %d", live.Kind, live.ID, revision)
	}
	return fmt.Sprintf("--at ID@%d with the ID of a new backup for the running cluster", revision)
}
