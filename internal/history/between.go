package history

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/requorum/requorum/storage/catalog"
)

// Gap is a revision whose state no backup contains. The next backup still has the keys that did not change from this
// revision until its compaction.
type Gap struct {
	Revision int64
	Earlier  *Point // the last state before the revision; nil before the first backup
	Later    Point  // the first state after it
}

// FindGap returns the gap that contains the revision or moment ref. earlier is what [Backups.Find] has returned for
// ref, or nil if it found nothing. The result is nil if no later backup can add anything to earlier.
func (b *Backups) FindGap(ctx context.Context, ref string, earlier *Point) (*Gap, error) {
	line := slices.IndexFunc(b.timelines, func(t catalog.Timeline) bool {
		return earlier == nil || t[0].Line == earlier.Backup.Line
	})
	if line < 0 {
		return nil, nil
	}
	t := b.timelines[line]
	revision, err := strconv.ParseInt(ref, 10, 64)
	if err != nil {
		at, err := catalog.ParseMoment(ref, b.now)
		if err != nil {
			return nil, nil // ref names a whole backup
		}
		revision, _ = b.around(ctx, t, at)
	}
	i := t.FirstWith(revision)
	if i == len(t) || revision < b.firstRevision(t[0].Line) || earlier != nil && revision <= earlier.Revision {
		return nil, nil
	}
	m, err := b.repo.Manifest(ctx, t[i])
	if err != nil {
		return nil, fmt.Errorf("look for revision %d: %w", revision, err)
	}
	later := Point{Backup: t[i], Manifest: m, Revision: max(revision, m.CompactRevision)}
	return &Gap{Revision: revision, Earlier: earlier, Later: later}, nil
}

// firstRevision returns the revision at which a line was opened, or 1 if no other history came before it. Lower
// revisions belong to the earlier history, in which the keys may have had other values.
func (b *Backups) firstRevision(line string) int64 {
	if i := slices.IndexFunc(b.lines, func(l catalog.Line) bool { return l.Line == line }); i >= 0 &&
		(i > 0 || b.lines[i].Run != "") {
		return max(1, b.lines[i].FirstRevision)
	}
	return 1
}

// Keys yields the keys at the revision of the gap, in key order, given those of its earlier and its later state. A key
// that was last changed at or before the revision is exact. Every other key of the earlier state is yielded with
// Uncertain. unknown is called for a key that existed at the revision with a value that neither state has.
func (g *Gap) Keys(earlier, later iter.Seq2[Key, error], unknown func(key string)) iter.Seq2[Key, error] {
	return func(yield func(Key, error) bool) {
		for pair, err := range pairs(earlier, later) {
			var k Key
			switch {
			case err != nil:
			case pair.After != nil && pair.After.ModRevision <= g.Revision:
				k = *pair.After
			case pair.Before != nil:
				k = *pair.Before
				k.Uncertain = true
			default:
				if pair.After.CreateRevision <= g.Revision {
					unknown(pair.After.Key)
				}
				continue
			}
			if !yield(k, err) {
				return
			}
		}
	}
}
